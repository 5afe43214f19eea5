#include "api/queue/given_up.hpp"

#include <fmt/format.h>

#include <chrono>
#include <string>
#include <utility>
#include <vector>

#include "api/consumer/settlement.hpp"
#include "api/handles.hpp"
#include "api/node_state.hpp"

namespace peerq::detail {

namespace {

constexpr std::size_t given_up_reason_max = 256;
constexpr std::chrono::seconds max_receives_age_max{1};

struct NackedAttempt {
  MessageId id;
  std::uint32_t number = 0;
  /// A receipt has no receive count, only the number of its lease, which is never lower.
  bool is_exact = true;
};

std::string_view shown_reason(std::string_view reason) {
  return reason.empty() ? "no reason given" : reason.substr(0, given_up_reason_max);
}

/// Otherwise the settlement fails, and the caller gets that error.
bool can_settle(const QueueHandle& queue) {
  return queue.max_receives != nullptr && !queue.node->forked() && !queue.node->ended();
}

void log_rejected_message(const QueueHandle& queue, MessageId id, std::string_view reason) {
  queue.node->warn(fmt::format("queue {}: rejecting message {}, which parks or dead-letters it: {}",
                               queue.name, to_string(id), shown_reason(reason)));
}

void log_attempts_at_limit(const QueueHandle& queue, std::span<const NackedAttempt> attempts,
                           std::string_view reason) {
  const std::uint32_t limit = queue.max_receives->value;
  for (const NackedAttempt& attempt : attempts) {
    if (limit == 0 || attempt.number < limit) continue;
    queue.node->warn(
        fmt::format("queue {}: message {} {} used its last attempt (max_receives is {}), which parks or "
                    "dead-letters it: {}",
                    queue.name, to_string(attempt.id), attempt.is_exact ? "has" : "may have", limit,
                    shown_reason(reason)));
  }
}

void log_nacked_attempts(const Queue& queue, std::vector<NackedAttempt> attempts, std::string_view reason) {
  const QueueHandle& handle = *Access::handle(queue);
  if (!can_settle(handle)) return;
  if (handle.node->core().clock().steady() < handle.max_receives->read_at.load() + max_receives_age_max)
    return log_attempts_at_limit(handle, attempts, reason);
  read_queue_options(queue, [queue, attempts = std::move(attempts),
                             reason = std::string(reason)](const Result<QueueOptions>&) {
    log_attempts_at_limit(*Access::handle(queue), attempts, reason);
  });
}

}  // namespace

void log_rejects(std::span<const Delivery> deliveries, std::string_view reason) {
  for (const Delivery& delivery : deliveries) {
    const QueueHandle& queue = *Access::state(delivery)->queue;
    if (can_settle(queue)) log_rejected_message(queue, delivery.id(), reason);
  }
}

void log_reject(const Queue& queue, std::string_view receipt, std::string_view reason) {
  const QueueHandle& handle = *Access::handle(queue);
  if (!can_settle(handle)) return;
  const auto parts = handle.node->sealer().open(receipt);
  if (parts && parts->queue == handle.id)
    log_rejected_message(handle, {parts->queue, parts->lease.sequence}, reason);
}

void log_last_attempts(std::span<const Delivery> deliveries, std::string_view reason) {
  if (deliveries.empty()) return;
  std::vector<NackedAttempt> attempts;
  attempts.reserve(deliveries.size());
  for (const Delivery& delivery : deliveries) attempts.push_back({delivery.id(), delivery.receive_count()});
  log_nacked_attempts(Access::queue(Access::state(deliveries.front())->queue), std::move(attempts), reason);
}

void log_last_attempt(const Queue& queue, std::string_view receipt, std::string_view reason) {
  const QueueHandle& handle = *Access::handle(queue);
  if (!can_settle(handle)) return;
  const auto parts = handle.node->sealer().open(receipt);
  if (!parts || parts->queue != handle.id) return;
  const std::uint32_t lease = parts->lease.attempt;
  log_nacked_attempts(queue, {{{parts->queue, parts->lease.sequence}, lease, lease == 1}}, reason);
}

}  // namespace peerq::detail
