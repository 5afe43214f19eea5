#pragma once
// Removes obsolete tables: those that a snapshot replaced, and those of a snapshot that never completed. It
// removes a slice at a time, so that checkpoints can run in between.

#include "shard/replica.hpp"

namespace peerq::node {

/// One for all shards of a store. **Thread** the strand of `host`.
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
