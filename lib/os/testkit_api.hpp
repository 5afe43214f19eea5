#pragma once

#include "peerq/base/export.hpp"

/// Marks a private name that the shared library exports because the testkit uses it. It is not for
/// applications, and may change in any version.
#define PEERQ_TESTKIT_API PEERQ_API
