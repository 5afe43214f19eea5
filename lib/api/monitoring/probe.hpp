#pragma once
// Reads the figures of one local shard on its strand. It needs neither a leader nor a log entry.

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "loop/local_node.hpp"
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

struct QueueReading {
  /// Without the name.
  QueueMetrics metrics;
  /// The receives that wait in the shard. Only its leader has any.
  std::uint32_t waiting_receives = 0;
};

/// **Errors** of each method: closed; timeout. **Thread** any; the methods block.
struct ShardProbe {
  Result<ShardReading> read_shard() const;
  /// Returns one result for each id. It is empty if the queue cannot be read.
  Result<std::vector<std::optional<QueueReading>>> read_queues(std::vector<QueueId> ids) const;
  /// For the catalog: returns up to `max` queues whose names follow `after`. **Errors** also the reason why
  /// the catalog has stopped.
  Result<std::vector<engine::QueueConfig>> list_queues(std::string after, std::size_t max) const;

  std::shared_ptr<node::StoreRunner> runner;
  ShardId shard;
  SteadyTime deadline;
};

}  // namespace peerq::detail
