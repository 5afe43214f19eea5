#include "harness/crash/order_queues.hpp"

namespace peerq::crash {

Result<void> create_order_queues(QueueService& service, Milliseconds visibility_timeout) {
  if (auto configured = service.configure_shards({.replicas_per_peer = 3}); !configured) return configured;
  for (const OrderQueue& queue : order_queues) {
    const auto dead = service.create_queue(queue.dead, {.placement = queue.dead_placement});
    if (!dead) return dead.error();
    const auto source = service.create_queue(queue.name, {.partitions = queue.partitions,
                                                          .visibility_timeout = visibility_timeout,
                                                          .max_receives = 4,
                                                          .dead_letter_queue = queue.dead,
                                                          .placement = queue.placement});
    if (!source) return source.error();
  }
  return {};
}

history::Rules order_rules() {
  history::Rules rules;
  for (const OrderQueue& queue : order_queues) rules.dead_letter.emplace(queue.name, queue.dead);
  return rules;
}

std::vector<OrderCalls> open_order_queues(QueueService& service, history::Recorder& recorder,
                                          Milliseconds visibility_timeout) {
  std::vector<OrderCalls> calls;
  for (const OrderQueue& queue : order_queues) {
    calls.push_back({{service.open_queue(queue.name).value(), recorder, visibility_timeout},
                     {service.open_queue(queue.dead).value(), recorder, limits::visibility_timeout_default}});
  }
  return calls;
}

}  // namespace peerq::crash
