#include "node/shard/retry_backoff.hpp"

#include <algorithm>
#include <chrono>

#include "peerq/engine/queue/retry.hpp"

namespace peerq::node {
namespace {

/// Replaces a `base` of 0, with which a failing message would be retried ahead of all others without pause.
constexpr std::chrono::seconds retry_base_unnamed{1};

}  // namespace

RetryPolicy retry_policy_in_force(RetryPolicy stored) noexcept {
  if (stored.base == Milliseconds(0)) stored.base = retry_base_unnamed;
  if (stored.cap == limits::retry_cap_default) stored.cap = std::max(stored.cap, stored.base);
  return stored;
}

[[gnu::noinline]] void name_retry_delays(SettleRequest& nack, port::QueueMachine& queues, Stamps now) {
  const engine::QueueConfig* const config = queues.config(nack.queue);
  if (config == nullptr) return;
  const RetryPolicy policy = retry_policy_in_force(config->options.retry);
  if (policy == config->options.retry) return;
  engine::PageRequest one;
  one.queue = nack.queue;
  one.max_messages = 1;
  one.with_payload = false;
  for (engine::SettleItem& item : nack.items) {
    if (item.value_ms != -1) continue;
    // A lease names its message by sequence. A moved message has another id, so `get` would not find it.
    one.after = Sequence{item.lease.sequence.value - 1};
    const auto page = queues.page(one, now);
    if (!page || page->messages.empty()) continue;
    const engine::MessageInfo& message = page->messages.front();
    if (message.sequence != item.lease.sequence) continue;
    item.value_ms = engine::retry_delay_ms(policy, message.receive_count, message.id, message.attempt);
  }
}

}  // namespace peerq::node
