#pragma once
// When a FIFO group waits for an operator instead of continuing without a message (S45).
#include "peerq/base/header_begin.ipp"

#include "peerq/base/queue_options.hpp"

namespace peerq::engine {
inline namespace v1 {

/// The tag that says how a FIFO queue got its `poison`. The queues that 0.5.0 created have none.
inline constexpr const char* poison_tag = "peerq:poison";

/// Whether the last attempt of a message parks its group.
inline bool parks_groups(const QueueOptions& options) noexcept {
  return options.type == QueueType::fifo && options.poison == Poison::park_group;
}

/// Whether a reject does so too.
inline bool rejects_park_groups(const QueueOptions& options) {
  return parks_groups(options) && options.tags.contains(poison_tag);
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
