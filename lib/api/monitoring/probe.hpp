#pragma once
// Reads the figures of one local shard on its strand. It needs neither a leader nor a log entry.

#include <memory>
#include <optional>
#include <vector>

#include "node/local_node.hpp"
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

/// **Errors** of each method: closed; timeout. **Thread** any; the methods block.
struct ShardProbe {
  Result<ShardReading> read_shard() const;
  /// Returns one result for each id, without the name. It is empty if the queue cannot be read.
  Result<std::vector<std::optional<QueueMetrics>>> read_queues(std::vector<QueueId> ids) const;

  std::shared_ptr<node::StoreHost> host;
  ShardId shard;
  SteadyTime deadline;
};

}  // namespace peerq::detail
