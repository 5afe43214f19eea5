#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/queue/sessions.hpp"  // IWYU pragma: export
