#pragma once
// Helps code that may keep a received message for a long time to avoid keeping its whole log entry in memory.

#include "peerq/base/limits.hpp"
#include "peerq/engine/commands/reply.hpp"

namespace peerq::node {

/// Copies a small payload out of its log entry, so that the payload does not keep the whole entry in memory.
/// A larger payload is not copied, because it makes up at least an eighth of the entry's buffer.
inline void detach_from_entry(engine::Payload& payload) {
  if (!payload.shares_entry || payload.bytes.size() > limits::entry_size_aim / 4) return;
  payload.bytes = SharedBytes::copy(payload.bytes.bytes());
  payload.shares_entry = false;
}

}  // namespace peerq::node
