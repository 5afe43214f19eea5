#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/commands/query.hpp"  // IWYU pragma: export
