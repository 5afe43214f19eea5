#pragma once
// The ids of spread queues. A spread queue has one *part* on each of its shards, and each part is an ordinary
// queue of the engine. The id alone tells that a queue is spread, and which part of which queue is meant.
//
// A queue's id is also its incarnation, in keys, message ids and receipts. A separate dense id would save
// four bytes per key and cost an index. Each directory starts at a random multiple of 2^32, so the ids of two
// directories do not collide.
#include "peerq/base/header_begin.ipp"

#include <cstdint>

#include "peerq/base/ids.hpp"
#include "peerq/base/limits.hpp"

namespace peerq::engine {
inline namespace v1 {

/// Queue ids are counted from a multiple of 2^32, and the counter never has this bit.
inline constexpr std::uint64_t spread_bit = std::uint64_t{1} << 31;
/// A spread queue takes this many ids. Its own is the first, which is also that of part 0.
inline constexpr std::uint64_t ids_per_spread_queue = limits::partitions_max;
/// No catalog assigns this id, so as the source of a dead letter it counts as that of a deleted queue.
inline constexpr QueueId missing_source{spread_bit};

constexpr bool is_spread(QueueId id) noexcept { return (id.value & spread_bit) != 0; }
constexpr bool is_spread(ShardId shard) noexcept { return shard.value >= shard_count; }

/// 0 for a queue that is not spread.
constexpr std::uint32_t part_of(QueueId id) noexcept {
  return is_spread(id) ? static_cast<std::uint32_t>(id.value % ids_per_spread_queue) : 0;
}
/// The queue that a part belongs to.
constexpr QueueId queue_of(QueueId part) noexcept { return QueueId(part.value - part_of(part)); }
constexpr QueueId part_id(QueueId queue, std::size_t part) noexcept { return QueueId(queue.value + part); }

/// Whether a catalog whose counter is at `next` has assigned this id.
constexpr bool is_assigned(QueueId id, QueueId next) noexcept {
  return (id.value & ~spread_bit) < next.value;
}

/// Takes the id of a new queue from the catalog's counter.
constexpr QueueId take_queue_id(QueueId& next, bool spread) noexcept {
  const std::uint64_t step = spread ? ids_per_spread_queue : 1;
  std::uint64_t id = (next.value + step - 1) / step * step;
  if ((id & spread_bit) != 0) id = (id | (2 * spread_bit - 1)) + 1;
  next = QueueId(id + step);
  return QueueId(spread ? id | spread_bit : id);
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
