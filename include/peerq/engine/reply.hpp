#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/commands/reply.hpp"  // IWYU pragma: export
