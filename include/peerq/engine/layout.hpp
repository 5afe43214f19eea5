#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/rows/layout.hpp"  // IWYU pragma: export
