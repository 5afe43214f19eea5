#pragma once
// The dead-lettering queues that the kill tests keep busy: one for each route between shards.

#include <array>
#include <cstdint>
#include <vector>

#include "harness/crash/recorded_calls.hpp"
#include "harness/history/checkers.hpp"
#include "peerq/queue_service.hpp"
#include "support/random.hpp"

namespace peerq::crash {

struct OrderQueue {
  const char* name;
  QueuePlacement placement;
  std::uint32_t partitions;
  /// Its dead-letter queue, which has one partition.
  const char* dead;
  QueuePlacement dead_placement;
};

inline constexpr std::array<OrderQueue, 3> order_queues{{
    {"orders", QueuePlacement::shared, 1, "orders.dead", QueuePlacement::shared},
    {"one_part", QueuePlacement::spread, 1, "one_part.dead", QueuePlacement::shared},
    {"three_parts", QueuePlacement::spread, 3, "three_parts.dead", QueuePlacement::spread},
}};

/// Creates those that are missing, and limits a peer to three replicas on average. It can be repeated after
/// an error.
Result<void> create_order_queues(QueueService& service, Milliseconds visibility_timeout);
/// Tells the checkers where the dead letters go.
history::Rules order_rules();

/// The recorded calls of one of these queues and of its dead-letter queue.
struct OrderCalls {
  RecordedCalls orders;
  RecordedCalls dead;
};

/// In the order of `order_queues`. Throws BadResult.
std::vector<OrderCalls> open_order_queues(QueueService& service, history::Recorder& recorder,
                                          Milliseconds visibility_timeout);

template <class Item>
Item& one_of(std::vector<Item>& items, test::Random& random) {
  return items[random.below(items.size())];
}

}  // namespace peerq::crash
