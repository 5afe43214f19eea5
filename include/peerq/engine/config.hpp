#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/commands/config.hpp"  // IWYU pragma: export
