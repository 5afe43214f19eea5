#pragma once
// Forwarding header, kept for source compatibility.

#include "peerq/engine/commands/validate_users.hpp"  // IWYU pragma: export
