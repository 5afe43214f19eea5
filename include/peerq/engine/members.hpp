#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/catalog/members.hpp"  // IWYU pragma: export
