#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/rows/outcome_rows.hpp"  // IWYU pragma: export
