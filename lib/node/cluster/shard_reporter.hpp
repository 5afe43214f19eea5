#pragma once
// Answers the query for a spread shard's status (`ReadShard`). Only the shard's leader does this.

#include "node/cluster/raft_driver.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class ShardReporter {
 public:
  /// `raft` is null on a single node.
  ShardReporter(ShardRunner& shard, const RaftDriver* raft) noexcept : shard_(shard), raft_(raft) {}

  void answer(const RequestPointer& query);

 private:
  void add_replicas(port::ShardView& view) const;

  ShardRunner& shard_;
  const RaftDriver* const raft_;
};

/// Returns a view of the shard that contains only the information from the shard map.
port::ShardView view_of(const engine::ShardPlace& place);

}  // namespace peerq::node
