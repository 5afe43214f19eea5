#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/queue/retry.hpp"  // IWYU pragma: export
