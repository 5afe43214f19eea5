#pragma once
// What `ClusterManager` is to the root, for one replicated spread shard: its leader brings the Raft
// configuration and the leadership into line with the shard map, and a corrupt replica has its files copied.
//
// In the shard's Raft group, a server's id is a replica id, and its address is the id of its peer in decimal.

#include <string>
#include <vector>

#include "cluster/leader_placement.hpp"
#include "cluster/raft_driver.hpp"
#include "cluster/snapshots/quarantine.hpp"

namespace peerq::node {

/// The replicas that stay, as voters.
std::vector<port::Server> servers_of(const std::vector<engine::ReplicaPlace>& replicas);

/// **Thread** the shard's strand.
class ReplicaManager {
 public:
  ReplicaManager(ShardRunner& shard, RaftDriver& raft);

  void poll();
  SteadyTime next_deadline() const { return quarantine_.next_deadline(); }
  LeaderPlacement& leadership() noexcept { return leadership_; }

 private:
  bool reconcile(const engine::ShardPlace& place);
  void move_to_preferred(const engine::ShardPlace& place);

  ShardRunner& shard_;
  Context& context_;
  RaftDriver& raft_;
  LeaderPlacement leadership_;
  Quarantine quarantine_;
  /// The members that the network was last told of.
  std::vector<port::Server> connected_;
  /// The heartbeat after which the leader acts next.
  SteadyTime act_after_;
  SteadyTime transfer_at_;
  /// A change of the members is in progress, and continues in every step instead. A learner is then promoted
  /// when it has just answered, and the old replica keeps its vote for only one more commit (R38).
  bool is_changing_ = false;
};

}  // namespace peerq::node
