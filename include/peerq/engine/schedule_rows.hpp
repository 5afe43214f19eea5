#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/rows/schedule_rows.hpp"  // IWYU pragma: export
