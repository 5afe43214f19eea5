#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/rows/user_rows.hpp"  // IWYU pragma: export
