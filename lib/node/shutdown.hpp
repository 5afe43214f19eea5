#pragma once
// Closes a node: ends the waiting requests, transfers leadership, writes everything, saves every shard, and
// marks the close as clean. An abandoned or failed node only waits for its running tasks.

#include <atomic>

#include "cluster/cluster_manager.hpp"
#include "node/disk/checkpointer.hpp"
#include "node/disk/group_commit.hpp"

namespace peerq::node {

/// **Thread** the strand, except where noted.
class Shutdown {
 public:
  Shutdown(const ShardServices& services, ShardSet& shards, ClusterManager& cluster,
           const GroupCommit& commit, Checkpointer& checkpointer) noexcept
      : services_(services),
        shards_(shards),
        cluster_(cluster),
        commit_(commit),
        checkpointer_(checkpointer) {}

  /// **Thread** any.
  void request_abandon() noexcept { wants_abandon_.store(true, std::memory_order_relaxed); }
  /// What `close` returns. **Thread** any, once `Context::closed` is set.
  Result<void> result() const;

  /// Takes the next step while the node is closing. False while leadership is being transferred.
  bool poll();

 private:
  bool idle() const;
  bool save_and_mark();

  ShardServices services_;
  ShardSet& shards_;
  ClusterManager& cluster_;
  const GroupCommit& commit_;
  Checkpointer& checkpointer_;
  std::atomic<bool> wants_abandon_{false};
  bool is_marked_ = false;
  /// The last writes found no space.
  bool has_given_up_ = false;
};

}  // namespace peerq::node
