#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/queue/queue_engine.hpp"  // IWYU pragma: export
