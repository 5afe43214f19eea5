#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/rows/rows.hpp"  // IWYU pragma: export
