#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/rows/tables.hpp"  // IWYU pragma: export
