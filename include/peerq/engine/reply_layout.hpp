#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/commands/reply_layout.hpp"  // IWYU pragma: export
