#pragma once
// Removes obsolete tables: those that a snapshot replaced, and those of a snapshot that never completed. It
// removes a slice at a time, so that checkpoints can run in between.

#include "shard/shard_set.hpp"

namespace peerq::node {

/// **Thread** the strand.
class TableCollector {
 public:
  TableCollector(const ShardServices& services, ShardSet& shards) noexcept
      : services_(services), shards_(shards) {}

  void poll();
  SteadyTime next_deadline() const noexcept {
    return next_at_ > services_.context.now ? next_at_ : SteadyTime::never();
  }

 private:
  void failed(const Error& error);

  ShardServices services_;
  ShardSet& shards_;
  /// The next slice is not removed before this time.
  SteadyTime next_at_;
};

}  // namespace peerq::node
