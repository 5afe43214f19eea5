#pragma once
// The lower layer of the queue engine: the parts that keep the rows of a shard consistent. The upper layer
// includes all of it through this header.
#include "peerq/base/header_begin.ipp"

// IWYU pragma: begin_exports
#include "peerq/engine/queue/state/attempts.hpp"
#include "peerq/engine/queue/state/capacity.hpp"
#include "peerq/engine/queue/state/dead_letters.hpp"
#include "peerq/engine/queue/state/deduplication.hpp"
#include "peerq/engine/queue/state/entry_context.hpp"
#include "peerq/engine/queue/state/groups.hpp"
#include "peerq/engine/queue/state/helpers.hpp"
#include "peerq/engine/queue/state/holders.hpp"
#include "peerq/engine/queue/state/lifecycle.hpp"
#include "peerq/engine/queue/state/messages.hpp"
#include "peerq/engine/queue/state/mover.hpp"
#include "peerq/engine/queue/state/outcomes.hpp"
#include "peerq/engine/queue/state/queue_cache.hpp"
#include "peerq/engine/queue/state/queue_context.hpp"
#include "peerq/engine/queue/state/timers.hpp"
#include "peerq/engine/queue/state/token_bucket.hpp"
#include "peerq/engine/queue/state/windows.hpp"
#include "peerq/engine/rows/tables.hpp"
// IWYU pragma: end_exports

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// Owns the lower parts and connects them. Each part refers only to those declared before it, so this object
/// can be neither copied nor moved. The parts of the upper layer pick what they need from it in their
/// constructors and keep no reference to the whole.
template <Tables T>
struct ShardState {
  explicit ShardState(T& shard_tables) noexcept : tables(shard_tables) {}
  ShardState(const ShardState&) = delete;
  ShardState& operator=(const ShardState&) = delete;

  T& tables;
  EntryContext entry;
  QueueCache<T> queues{tables, entry};
  Timers<T> timers{tables, entry};
  Groups<T> groups{tables, entry, queues, timers};
  Deduplication<T> deduplication{tables, entry, queues};
  Outcomes<T> outcomes{tables, entry};
  Windows<T> windows{tables, entry, queues, timers};
  Attempts<T> attempts{tables};
  Messages<T> messages{tables, entry, timers, groups, outcomes, attempts};
  Holders<T> holders{tables, entry, messages};
  Mover<T> mover{tables, entry, queues, groups, messages};
  DeadLetters<T> dead_letters{tables, entry, queues, groups, outcomes, messages, mover};
  Lifecycle<T> lifecycle{tables, entry, groups, messages, holders, dead_letters};
  Capacity<T> capacity{tables, outcomes, messages, dead_letters};
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
