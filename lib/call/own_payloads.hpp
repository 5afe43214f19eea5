#pragma once
// A received message may share the buffer of its log entry. Code that keeps the message for a long time would
// therefore keep the whole entry in memory, unless it detaches the payload.

#include "peerq/base/limits.hpp"
#include "peerq/engine/commands/reply.hpp"

namespace peerq::node {

/// Copies a small payload out of its log entry, so that the payload does not keep the whole entry in memory.
/// A large payload is not copied. It takes up a good share of its entry anyway, so a copy would save little.
inline void detach_from_entry(engine::Payload& payload) {
  if (!payload.shares_entry || payload.bytes.size() > limits::entry_size_aim / 4) return;
  payload.bytes = SharedBytes::copy(payload.bytes.bytes());
  payload.shares_entry = false;
}

}  // namespace peerq::node
