#pragma once
// Removes obsolete tables: those that a snapshot replaced, and those of a snapshot that never completed. It
// removes a slice at a time, so that checkpoints can run in between.

#include "shard/replica.hpp"

namespace peerq::node {

/// One for all shards. **Thread** the catalog's strand.
class TableCollector {
 public:
  explicit TableCollector(const ShardServices& services) noexcept : services_(services) {}

  void poll();
  SteadyTime next_deadline() const noexcept {
    return next_at_ > services_.context.now ? next_at_ : SteadyTime::never();
  }

 private:
  void failed(const Error& error);

  const ShardServices& services_;
  /// The next slice is not removed before this time.
  SteadyTime next_at_;
};

}  // namespace peerq::node
