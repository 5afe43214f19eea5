#include "node/shard/parked_group_log.hpp"

#include <fmt/format.h>

namespace peerq::node {

void ParkedGroupLog::report(const Replica& replica, SteadyTime now, Observer& observer) {
  for (const engine::ParkedGroup& group : replica.effects.parked_groups) {
    const engine::QueueConfig* const queue = replica.queues->config(group.queue);
    if (queue == nullptr) continue;
    if (count_ == 0 || now >= period_end_) {
      period_end_ = now + period;
      count_ = 0;
    }
    ++count_;
    if (count_ <= lines_max) {
      observer.log(LogLevel::warning,
                   fmt::format("queue \"{0}\": group {1:?} is parked, because one of its messages {2}; its "
                               "messages wait until you resume it, as with `peerq group unpark {0} GROUP`",
                               queue->name, group.group_id,
                               group.was_rejected ? "was rejected" : "has used up its attempts"));
    } else if (count_ == lines_max + 1) {
      observer.log(
          LogLevel::warning,
          fmt::format("queue \"{0}\": more groups are parked, and for up to a minute the log names no "
                      "others of this shard; `peerq group list {0} --state parked` shows them",
                      queue->name));
    }
  }
}

}  // namespace peerq::node
