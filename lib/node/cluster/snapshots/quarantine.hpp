#pragma once
// Copies the store's files to a quarantine directory before a corrupt shard is rebuilt. One copy covers all
// shards of the store.

#include <string>

#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// **Thread** the strand of the `ShardRunner`, which is that of the catalog or of a spread shard.
class Quarantine {
 public:
  explicit Quarantine(ShardRunner& shard) noexcept : shard_(shard), context_(shard.services.context) {}

  /// Starts to copy the files if a shard is waiting for the copy.
  void poll();
  SteadyTime next_deadline() const;

 private:
  void copied(const Result<std::string>& directory);

  ShardRunner& shard_;
  const Context& context_;
  /// The earliest time at which the next copy may start; `never` while a copy is running.
  SteadyTime start_at_;
  /// When a copy is finished, each shard of the store is sent a notification. This is the number of shards
  /// that have not confirmed it yet. No new copy starts until all have.
  std::size_t unanswered_ = 0;
};

}  // namespace peerq::node
