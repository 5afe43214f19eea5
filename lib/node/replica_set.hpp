#pragma once
// The replicas of spread shards that run on this peer, each as a node of its own.

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <vector>

#include "node/local_node.hpp"
#include "node/replica_network.hpp"

namespace peerq::spread {

struct RunningReplica {
  port::ReplicaName name;
  std::shared_ptr<node::LocalNode> node;
  /// Null on a single node.
  std::shared_ptr<ReplicaNetwork> network;
};

/// **Thread** any.
class ReplicaSet {
 public:
  /// The node has recovered. If the set was abandoned, it is too.
  void add(const RunningReplica& replica);
  /// The node was shut.
  void erase(ShardId shard);
  /// `node` is null if there is none.
  RunningReplica find(ShardId shard) const;
  std::vector<RunningReplica> all() const;

  /// As `port::PeerListener::on_messages`, for the messages of one replica or a partial frame.
  void on_messages(PeerId from, std::vector<port::PeerEnvelope>&& messages) const;

  // As in `node::Service`. The replicas close in parallel.

  Result<void> close(SteadyTime deadline) const;
  void abandon();
  bool quiet(SteadyTime deadline) const;
  /// Also stops their executors.
  void shut();

 private:
  mutable std::mutex mutex_;
  std::map<ShardId, RunningReplica> replicas_;
  bool is_abandoned_ = false;
};

}  // namespace peerq::spread
