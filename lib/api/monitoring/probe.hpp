#pragma once
// Reads the figures of one local shard on its strand. It needs neither a leader nor a log entry.

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "loop/local_node.hpp"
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
};

/// **Errors** of each method: closed; timeout. **Thread** any; the methods block.
struct ShardProbe {
  Result<ShardReading> read_shard() const;
  /// Reads a few queues in each step of the shard, so that requests are served in between. Calls `visit` on
  /// this thread for each position in `ids`; the reading is empty if the queue cannot be read. If the replica
  /// closes, as when it moves to another peer, the rest is skipped without an error.
  Result<void> read_queues(
      std::span<const QueueId> ids,
      UniqueFunction<void(std::size_t position, std::optional<QueueReading>&)> visit) const;
  /// For the catalog: returns up to `max` queues whose names follow `after`. **Errors** also the reason why
  /// the catalog has stopped.
  Result<std::vector<engine::QueueConfig>> list_queues(std::string after, std::size_t max) const;

  std::shared_ptr<node::StoreRunner> runner;
  ShardId shard;
  SteadyTime deadline;
};

}  // namespace peerq::detail
