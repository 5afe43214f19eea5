#pragma once
// Decides when the log writer commits, and tells the shards what became durable.

#include "shard/shard_set.hpp"

namespace peerq::node {

/// **Thread** the strand.
class GroupCommit {
 public:
  GroupCommit(const ShardServices& services, ShardSet& shards) noexcept
      : services_(services), shards_(shards) {}

  /// Handles a commit that has ended. Returns whether one succeeded.
  bool take_outcome();
  /// Starts a commit if one is due.
  void poll();
  SteadyTime next_deadline() const;
  /// Whether so many commits in a row found no space while closing that the node should stop trying.
  bool is_hopeless() const noexcept;

 private:
  ShardServices services_;
  ShardSet& shards_;
  int failures_while_closing_ = 0;
};

}  // namespace peerq::node
