#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/commands/command.hpp"  // IWYU pragma: export
