#pragma once
// Manages one replica of a spread shard, as `ClusterManager` manages the main store. On the shard's leader,
// it makes the Raft configuration and the leadership match the shard map. On a corrupt replica, it copies the
// files to a quarantine directory.
//
// In the shard's Raft group, a server's id is a replica id, and its address is the id of its peer in decimal.

#include <string>
#include <vector>

#include "node/cluster/leader_placement.hpp"
#include "node/cluster/raft_driver.hpp"
#include "node/cluster/snapshots/quarantine.hpp"

namespace peerq::node {

/// Returns the desired Raft configuration, in which every replica that is not leaving the shard is a voter.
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
  /// The members that were last passed to `PeerNetwork::connect`.
  std::vector<port::Server> connected_;
  /// The time of the next heartbeat, as the previous `poll` saw it. When that time changes, a heartbeat has
  /// been sent, and the leader checks the membership and the leadership again.
  SteadyTime act_after_;
  SteadyTime transfer_at_;
  /// True while a membership change is in progress. The leader then advances the change each time the shard
  /// runs, and not only once per heartbeat. This speeds up the move of a replica: the new replica is promoted
  /// as soon as it has caught up, and the old replica keeps its vote for only one more commit (R38).
  bool is_changing_ = false;
};

}  // namespace peerq::node
