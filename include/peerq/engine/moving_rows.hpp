#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/rows/moving_rows.hpp"  // IWYU pragma: export
