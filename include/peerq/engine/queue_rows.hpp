#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/rows/queue_rows.hpp"  // IWYU pragma: export
