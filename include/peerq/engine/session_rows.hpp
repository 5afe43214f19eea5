#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/rows/session_rows.hpp"  // IWYU pragma: export
