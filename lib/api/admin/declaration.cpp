#include "api/admin/declaration.hpp"

#include <fmt/format.h>

#include "peerq/base/queue_option_table.hpp"

namespace peerq {

QueueOptions detail::with_declared(QueueOptions options, const QueueDeclaration& named) {
  for (const QueueOption& option : queue_option_table()) option.field.apply(named, options);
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
