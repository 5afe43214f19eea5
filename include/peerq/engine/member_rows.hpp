#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/rows/member_rows.hpp"  // IWYU pragma: export
