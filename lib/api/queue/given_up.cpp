#include "api/queue/given_up.hpp"

#include <fmt/format.h>

#include <chrono>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/node_state.hpp"
#include "api/queue/known_options.hpp"

namespace peerq::detail {

struct NackedAttempt {
  MessageId id;
  std::uint32_t number = 0;
  /// A receipt has no receive count, only the number of its lease, which is never lower.
  bool is_exact = true;
  /// A receipt does not tell it.
  std::optional<std::string> group_id = {};
};

struct WaitingNacks {
  /// Each with its reason.
  std::vector<std::pair<NackedAttempt, std::string>> attempts;
};

namespace {

constexpr std::size_t given_up_reason_max = 256;
constexpr std::chrono::seconds max_receives_age_max{1};

std::string_view shown_reason(std::string_view reason) {
  return reason.empty() ? "no reason given" : reason.substr(0, given_up_reason_max);
}

/// Otherwise the settlement fails, and the caller gets that error.
bool can_settle(const QueueHandle& queue) {
  return queue.max_receives != nullptr && !queue.node->is_stranded() && !queue.node->ended();
}

/// What may follow. The queue's options decide, and the caller does not wait to read them.
std::string consequence(std::optional<std::string_view> group_id) {
  if (!group_id) return "dead-letters it, or parks it or its FIFO group";
  if (group_id->empty()) return "parks or dead-letters it";
  return fmt::format("dead-letters it, or parks it or its group '{}'", *group_id);
}

void log_rejected_message(const QueueHandle& queue, MessageId id, std::optional<std::string_view> group_id,
                          std::string_view reason) {
  queue.node->warn(fmt::format("queue {}: rejecting message {}, which {}: {}", queue.name, to_string(id),
                               consequence(group_id), shown_reason(reason)));
}

void log_attempt_at_limit(const QueueHandle& queue, const NackedAttempt& attempt, std::string_view reason) {
  const std::uint32_t limit = queue.max_receives->value;
  if (limit == 0 || attempt.number < limit) return;
  queue.node->warn(
      fmt::format("queue {}: message {} {} used its last attempt (`max_receives` is {}), which {}: {}",
                  queue.name, to_string(attempt.id), attempt.is_exact ? "has" : "may have", limit,
                  consequence(attempt.group_id), shown_reason(reason)));
}

void log_waiting_nacks(const QueueHandle& queue, const WaitingNacks& waiting) {
  KnownMaxReceives& known = *queue.max_receives;
  {
    const std::lock_guard lock(known.mutex);
    known.waiting.reset();
  }
  // Also after a failed read, which each nack would otherwise repeat.
  known.read_at = queue.node->core().clock().steady();
  for (const auto& [attempt, reason] : waiting.attempts) log_attempt_at_limit(queue, attempt, reason);
}

void log_nacked_attempt(const HandlePointer& queue, const NackedAttempt& attempt, std::string_view reason) {
  const QueueHandle& handle = *queue;
  if (!can_settle(handle)) return;
  KnownMaxReceives& known = *handle.max_receives;
  if (handle.node->core().clock().steady() < known.read_at.load() + max_receives_age_max)
    return log_attempt_at_limit(handle, attempt, reason);
  std::shared_ptr<WaitingNacks> waiting;
  {
    const std::lock_guard lock(known.mutex);
    waiting = known.waiting.lock();
    const bool is_reading = waiting != nullptr;
    if (!is_reading) known.waiting = waiting = std::make_shared<WaitingNacks>();
    waiting->attempts.emplace_back(attempt, shown_reason(reason));
    if (is_reading) return;
  }
  read_queue_options(Access::queue(queue),
                     [queue, waiting = std::move(waiting)](const Result<QueueOptions>&) {
                       log_waiting_nacks(*queue, *waiting);
                     });
}

}  // namespace

void log_rejects(std::span<const Delivery> deliveries, std::string_view reason) {
  for (const Delivery& delivery : deliveries) {
    const QueueHandle& queue = *Access::state(delivery)->queue;
    if (can_settle(queue)) log_rejected_message(queue, delivery.id(), delivery.group_id(), reason);
  }
}

void log_reject(const QueueHandle& queue, std::string_view receipt, std::string_view reason) {
  if (!can_settle(queue)) return;
  const auto parts = queue.node->sealer().open(receipt);
  if (parts && parts->queue == queue.id)
    log_rejected_message(queue, {parts->queue, parts->lease.sequence}, std::nullopt, reason);
}

void log_last_attempts(std::span<const Delivery> deliveries, std::string_view reason) {
  if (deliveries.empty()) return;
  const HandlePointer& queue = Access::state(deliveries.front())->queue;
  for (const Delivery& delivery : deliveries) {
    const NackedAttempt attempt{.id = delivery.id(),
                                .number = delivery.receive_count(),
                                .group_id = std::string(delivery.group_id())};
    log_nacked_attempt(queue, attempt, reason);
  }
}

void log_last_attempt(const HandlePointer& queue, std::string_view receipt, std::string_view reason) {
  const QueueHandle& handle = *queue;
  if (!can_settle(handle)) return;
  const auto parts = handle.node->sealer().open(receipt);
  if (!parts || parts->queue != handle.id) return;
  const std::uint32_t lease = parts->lease.attempt;
  log_nacked_attempt(queue, {{parts->queue, parts->lease.sequence}, lease, lease == 1}, reason);
}

}  // namespace peerq::detail
