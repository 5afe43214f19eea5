#pragma once
// How often the interval shard is to be written: as its most demanding queue wants it.

#include <chrono>
#include <map>
#include <set>

#include "peerq/base/ids.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/time.hpp"

namespace peerq::node {

/// **Thread** the core.
class SyncIntervals {
 public:
  void set(QueueId queue, Milliseconds interval) {
    erase(queue);
    by_queue_.emplace(queue, interval);
    in_order_.insert(interval);
  }
  void erase(QueueId queue) {
    const auto known = by_queue_.extract(queue);
    if (!known.empty()) in_order_.erase(in_order_.find(known.mapped()));
  }
  /// The longest that there can be when there are no queues.
  Milliseconds shortest() const {
    return in_order_.empty() ? Milliseconds(limits::sync_interval_max) : *in_order_.begin();
  }

 private:
  std::map<QueueId, Milliseconds> by_queue_;
  std::multiset<Milliseconds> in_order_;
};

}  // namespace peerq::node
