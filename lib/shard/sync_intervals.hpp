#pragma once
// How often an interval shard must be written: as often as its most demanding queue asks.

#include <map>
#include <set>

#include "peerq/engine/commands/config.hpp"

namespace peerq::node {

/// **Thread** the strand.
class SyncIntervals {
 public:
  void set(QueueId queue, Milliseconds interval) {
    erase(queue);
    by_queue_.emplace(queue, interval);
    in_order_.insert(interval);
  }
  /// `config` is null for a queue that was deleted.
  void update(QueueId queue, const engine::QueueConfig* config) {
    config != nullptr ? set(queue, config->options.sync_interval) : erase(queue);
  }

  void erase(QueueId queue) {
    const auto known = by_queue_.extract(queue);
    if (!known.empty()) in_order_.erase(in_order_.find(known.mapped()));
  }
  /// The maximum if there are no queues.
  Milliseconds shortest() const {
    return in_order_.empty() ? Milliseconds(limits::sync_interval_max) : *in_order_.begin();
  }

 private:
  std::map<QueueId, Milliseconds> by_queue_;
  std::multiset<Milliseconds> in_order_;
};

}  // namespace peerq::node
