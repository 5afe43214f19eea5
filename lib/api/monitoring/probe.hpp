#pragma once
// Reads the figures of local shards and their queues on their strands. It needs neither a leader nor a log
// entry.

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "node/loop/local_node.hpp"
#include "peerq/base/unique_function.hpp"
#include "peerq/metrics.hpp"

namespace peerq::detail {

struct ShardReading {
  ShardMetrics shard;
  /// Only for a data shard: its store.
  port::StoreUsage usage;
  /// Of the whole peer.
  node::DiskCondition disk;
  /// Only for the catalog.
  std::vector<LinkMetrics> links;
};

/// Whether monitoring shows the queue. The node's own queues are hidden.
inline bool is_monitored(std::string_view queue) noexcept { return !queue.starts_with("_sys."); }

struct QueueReading {
  /// Without the name.
  QueueMetrics metrics;
  /// The receives that wait in the shard. Only its leader has any.
  std::uint32_t waiting_receives = 0;
  /// Only for a topic.
  std::size_t subscribers = 0;
};

/// **Errors** of each method: closed; timeout. **Thread** any; the methods block.
struct ShardProbe {
  Result<ShardReading> read_shard() const;
  /// Makes the shard read the queues that its status lacks, one slice in each step.
  Result<void> load_queues() const;
  /// For the catalog, after `load_queues` of all shards: waits until it has restored the memory queues.
  Result<void> restore_queues() const;
  /// For the catalog: returns up to `max` queues and topics whose names follow `after`. **Errors** also the
  /// reason why the catalog has stopped.
  Result<std::vector<engine::QueueConfig>> list_queues(std::string after, std::size_t max) const;
  /// For the catalog: returns those of the named queues that exist.
  Result<std::vector<engine::QueueConfig>> find_queues(std::vector<std::string> names) const;

  std::shared_ptr<node::StoreRunner> runner;
  ShardId shard;
  SteadyTime deadline;
};

/// Reads queues, or parts of spread queues, from this peer's shards. It reads only a few in each step of a
/// shard, so that requests are served in between. **Thread** one at a time.
class QueueReader {
 public:
  /// The reading is empty if the shard cannot read the queue.
  using OnReading = UniqueFunction<void(std::optional<QueueReading>&)>;

  /// `deadline` is called each time that the reader turns to a shard.
  QueueReader(const node::LocalNode& node, UniqueFunction<SteadyTime()> deadline) noexcept
      : node_(node), deadline_(std::move(deadline)) {}

  /// The runner is null if this peer has no replica of the shard.
  ShardProbe probe_of(ShardId shard);
  void add(ShardId shard, QueueId id, OnReading on_reading) {
    if (!has_timed_out(shard)) pending_[shard].push_back({id, std::move(on_reading)});
  }
  /// Reads the added queues, and calls their functions on this thread. It skips a replica that is absent or
  /// closes, as when it moves to another peer.
  /// **Errors** timeout. That shard is skipped from then on, and another call continues with the next one.
  Result<void> read();
  bool has_timed_out(ShardId shard) const { return timed_out_.contains(shard); }

 private:
  struct PendingRead {
    QueueId id;
    OnReading on_reading;
  };

  const node::LocalNode& node_;
  UniqueFunction<SteadyTime()> deadline_;
  std::map<ShardId, std::vector<PendingRead>> pending_;
  std::set<ShardId> timed_out_;
};

}  // namespace peerq::detail
