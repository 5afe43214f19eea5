#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/rows/group_rows.hpp"  // IWYU pragma: export
