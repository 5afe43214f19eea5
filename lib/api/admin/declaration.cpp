#include "api/admin/declaration.hpp"

#include <fmt/format.h>

namespace peerq {

QueueOptions detail::with_declared(QueueOptions options, const QueueDeclaration& named) {
  named.type.assign_to(options.type);
  named.durability.assign_to(options.durability);
  named.sync_interval.assign_to(options.sync_interval);
  named.home.assign_to(options.home);
  named.partitions.assign_to(options.partitions);
  named.max_message_size.assign_to(options.max_message_size);
  named.max_messages.assign_to(options.max_messages);
  named.max_bytes.assign_to(options.max_bytes);
  named.overflow.assign_to(options.overflow);
  named.visibility_timeout.assign_to(options.visibility_timeout);
  named.max_lease_time.assign_to(options.max_lease_time);
  named.delay.assign_to(options.delay);
  named.time_to_live.assign_to(options.time_to_live);
  named.retention.assign_to(options.retention);
  named.max_receives.assign_to(options.max_receives);
  named.dead_letter_queue.assign_to(options.dead_letter_queue);
  named.dead_letter_expired.assign_to(options.dead_letter_expired);
  named.retry.base.assign_to(options.retry.base);
  named.retry.cap.assign_to(options.retry.cap);
  named.retry.factor_thousandths.assign_to(options.retry.factor_thousandths);
  named.retry.jitter_thousandths.assign_to(options.retry.jitter_thousandths);
  named.max_in_flight.assign_to(options.max_in_flight);
  named.max_in_flight_per_group.assign_to(options.max_in_flight_per_group);
  named.poison.assign_to(options.poison);
  named.priority_mode.assign_to(options.priority_mode);
  named.weights.assign_to(options.weights);
  named.priority_aging.assign_to(options.priority_aging);
  named.rate.per_second_thousandths.assign_to(options.rate.per_second_thousandths);
  named.rate.burst.assign_to(options.rate.burst);
  named.group_rate.per_second_thousandths.assign_to(options.group_rate.per_second_thousandths);
  named.group_rate.burst.assign_to(options.group_rate.burst);
  named.deduplication_window.assign_to(options.deduplication_window);
  named.deduplication_scope.assign_to(options.deduplication_scope);
  named.content_based_deduplication.assign_to(options.content_based_deduplication);
  named.windows.assign_to(options.windows);
  for (const auto& [key, value] : named.tags) options.tags[key] = value;
  named.placement.assign_to(options.placement);
  named.beside.assign_to(options.beside);
  return options;
}

std::string options_warning(std::string_view queue, const QueueOptions& options) {
  std::string text;
  const auto note = [&](bool applies, std::string_view problem) {
    if (applies) text.append(text.empty() ? fmt::format("queue {}: ", queue) : "; ").append(problem);
  };
  const auto lacks_rate = [](const RateLimit& limit) {
    return limit.burst != 0 && limit.per_second_thousandths == 0;
  };
  const bool is_weighted = options.priority_mode == PriorityMode::weighted;
  note(!options.dead_letter_queue.empty() && options.max_receives == 0,
       "dead_letter_queue is set without max_receives, so a failing message is retried for ever and moves "
       "there only if it is rejected or expires");
  note(options.poison == Poison::park_group && (options.max_receives == 0 || options.type != QueueType::fifo),
       "the poison policy has no effect except in a FIFO queue with max_receives");
  note(options.overflow != Overflow::reject && !options.max_messages && !options.max_bytes,
       "the overflow policy has no effect without max_messages or max_bytes");
  note(!is_weighted && options.weights != limits::weights_default,
       "the weights have no effect unless priority_mode is weighted");
  note(is_weighted && options.priority_aging != Milliseconds(0),
       "priority_aging has no effect unless priority_mode is strict");
  note(lacks_rate(options.rate) || lacks_rate(options.group_rate), "a burst has no effect without its rate");
  note(options.content_based_deduplication && options.deduplication_window == Milliseconds(0),
       "content_based_deduplication finds no duplicates while deduplication_window is 0");
  note(options.durability != Durability::interval && options.sync_interval != limits::sync_interval_default,
       "sync_interval has no effect unless the durability is interval");
  return text;
}

}  // namespace peerq
