#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/rows/deduplication_rows.hpp"  // IWYU pragma: export
