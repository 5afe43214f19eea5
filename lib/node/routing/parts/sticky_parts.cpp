#include "node/routing/parts/sticky_parts.hpp"

#include "call/coalescing.hpp"
#include "node/routing/parts/assignment.hpp"
#include "node/routing/shard_monitor.hpp"
#include "peerq/engine/commands/partition.hpp"

namespace peerq::routing {
namespace {

/// When `turns_` reaches this size, it is cleared. Nothing else removes the entries of deleted queues.
constexpr std::size_t sticky_queues_max = 16'384;

}  // namespace

engine::PartSet StickyParts::others(const engine::QueueConfig& queue, std::size_t generation,
                                    const node::SendRequest& send) {
  if (send.items.size() > node::undivided_batch_max || node::has_divided_limits(queue.options)) return 0;
  // Spread a topic's sends evenly, because a subscriber may have a limit that is divided among its parts.
  if (queue.topic.is_topic) return 0;
  const engine::PartSet active = active_parts(queue, generation);
  const engine::PartSet usable = active & ~router_.monitor().suspect_parts(queue);
  if (usable == 0) return 0;
  const std::lock_guard lock(mutex_);
  if (turns_.size() >= sticky_queues_max) turns_.clear();
  const auto [at, is_new] = turns_.try_emplace(queue.id);
  Turn& turn = at->second;
  if (is_new)
    turn.rotation = engine::mix(router_.node().self().value + router_.next_turn()) % queue.shards.size();
  if (turn.bytes_left == 0 || (turn.part && (usable & engine::part_bit(*turn.part)) == 0))
    begin_turn(turn, queue, usable);
  turn.bytes_left -= std::min(turn.bytes_left, send.stored_size());
  return turn.part ? active & ~engine::part_bit(*turn.part) : 0;
}

void StickyParts::begin_turn(Turn& turn, const engine::QueueConfig& queue, engine::PartSet usable) {
  turn.bytes_left = turn_bytes;
  const std::size_t parts = queue.shards.size();
  const std::size_t first = turn.part.value_or(turn.rotation);
  for (std::size_t i = 0; i < parts; ++i) {
    turn.part = (first + i) % parts;
    if ((usable & engine::part_bit(*turn.part)) == 0) continue;
    const auto route = router_.find_route(queue.shards[*turn.part]);
    if (route != nullptr && route->leads_with_spare_capacity()) return;
  }
  do {
    turn.rotation = (turn.rotation + 1) % parts;
  } while ((usable & engine::part_bit(turn.rotation)) == 0);
  turn.part = turn.rotation;
}

}  // namespace peerq::routing
