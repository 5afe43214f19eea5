#pragma once
// Removes obsolete tables: the old tables of a shard that has installed a snapshot from its leader, and the
// tables of a snapshot that was only partly received. It also removes the erased payloads that were too many
// for a checkpoint. The collector works in small slices, so that checkpoints can run in between.

#include "node/shard/replica.hpp"

namespace peerq::node {

/// One collector serves all shards of a store. **Thread** the strand of the shard that is passed as `host`.
class TableCollector {
 public:
  explicit TableCollector(const ShardServices& services, ShardId host = catalog_shard) noexcept
      : services_(services), host_(host) {}

  void poll();
  SteadyTime next_deadline() const noexcept {
    return next_at_ > services_.context.now ? next_at_ : SteadyTime::never();
  }

 private:
  void failed(const Error& error);

  const ShardServices& services_;
  const ShardId host_;
  /// The next slice is not removed before this time.
  SteadyTime next_at_;
};

}  // namespace peerq::node
