#pragma once
// Recognises a node without a data directory (S114). The cluster id of such a node ends in a fixed mark.
// Every client learns the cluster id when it connects, so it can choose the default durability of new queues
// without a further call.

#include <algorithm>
#include <span>
#include <string_view>

#include "peerq/base/bytes.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/queue_options.hpp"

namespace peerq::node {

/// The mark is part of the protocol. A random cluster id ends in it with a probability of 2^-64.
inline constexpr std::string_view in_memory_mark = "inmemory";

inline void mark_in_memory(ClusterId& id) noexcept {
  std::ranges::copy(as_bytes(in_memory_mark), std::span(id.bytes).last(in_memory_mark.size()).begin());
}

inline bool is_in_memory(const ClusterId& id) noexcept { return as_text(id.bytes).ends_with(in_memory_mark); }

/// Returns the durability for a queue whose declaration specifies none.
inline Durability default_durability(const ClusterId& id) noexcept {
  return is_in_memory(id) ? Durability::memory : Durability::sync;
}

}  // namespace peerq::node
