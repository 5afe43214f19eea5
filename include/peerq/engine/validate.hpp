#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/commands/validate.hpp"  // IWYU pragma: export
