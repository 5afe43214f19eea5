#pragma once
// Copies the files to a quarantine directory before a corrupt shard is rebuilt. One copy covers all shards.

#include <string>

#include "shard/shard_runner.hpp"

namespace peerq::node {

/// **Thread** the strand of the runner: the catalog, or a spread shard.
class Quarantine {
 public:
  explicit Quarantine(ShardRunner& shard) noexcept : shard_(shard), context_(shard.services.context) {}

  /// Starts a copy if a shard waits for one.
  void poll();
  SteadyTime next_deadline() const;

 private:
  void copied(const Result<std::string>& directory);

  ShardRunner& shard_;
  const Context& context_;
  /// When the next copy may start; never while one is running.
  SteadyTime start_at_;
  /// How many shards have yet to publish that their files are copied.
  std::size_t unanswered_ = 0;
};

}  // namespace peerq::node
