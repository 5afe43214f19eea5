#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/commands/partition.hpp"  // IWYU pragma: export
