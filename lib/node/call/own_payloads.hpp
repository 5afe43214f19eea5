#pragma once
// For holders of granted messages that may keep them for long.

#include "peerq/base/limits.hpp"
#include "peerq/engine/commands/reply.hpp"

namespace peerq::node {

/// Copies a small payload out of its log entry, which it would otherwise keep in memory. A payload that is
/// not copied is at least an eighth of the buffer that it keeps.
inline void detach_from_entry(engine::Payload& payload) {
  if (!payload.shares_entry || payload.bytes.size() > limits::entry_size_aim / 4) return;
  payload.bytes = SharedBytes::copy(payload.bytes.bytes());
  payload.shares_entry = false;
}

}  // namespace peerq::node
