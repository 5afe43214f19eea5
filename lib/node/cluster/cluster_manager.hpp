#pragma once
// This folder connects a peer's replicated shards to the rest of the cluster. It exchanges Raft messages,
// heartbeats and status reports, changes the membership, and chooses which peer leads. Each shard's loop
// (lib/node/loop) calls these components in every step, on that shard's strand. The entry points are
// `RaftDriver` for each replicated shard, `ClusterManager` for the main store (`root` in the code), and
// `ReplicaManager` for each replica of a spread shard.
//
// The main store has two replicated shards, the catalog and the data shard. `ClusterManager` handles what
// they have in common: the membership, the choice of the leader, and the quarantine of corrupt files. It
// works by reading the shards' statuses and sending messages to the shards. On a single node it refuses
// membership changes, and passes changes of spread shards on to the catalog.

#include <memory>

#include "node/cluster/feature_admission.hpp"
#include "node/cluster/heartbeat_timer.hpp"
#include "node/cluster/home_mover.hpp"
#include "node/cluster/membership_reconciler.hpp"
#include "node/cluster/record_saver.hpp"
#include "node/cluster/snapshots/quarantine.hpp"

namespace peerq::node {

/// **Thread** the catalog's strand.
class ClusterManager {
 public:
  ClusterManager(ShardRunner& catalog, PeerContacts& contacts);

  /// Tells the network to connect to the members that the catalog's log names.
  void connect();
  /// Checks and admits a request whose command is an `engine::ChangeMembers` or an `engine::ChangeShards`.
  void admit(const std::shared_ptr<CommandRequest>& request);
  void poll();
  SteadyTime next_deadline() const;

  LeaderPlacement& leadership() noexcept { return leadership_; }
  FeatureAdmission& feature_admission() noexcept { return feature_admission_; }

 private:
  void note_joining(const engine::ChangeMembers& change);
  bool leads_any() const;

  ShardRunner& catalog_;
  Context& context_;
  PeerContacts& contacts_;
  ClusterMembers members_;
  LeaderPlacement leadership_;
  MembershipReconciler reconciler_;
  HomeMover home_mover_{catalog_, members_};
  Quarantine quarantine_;
  HeartbeatTimer heartbeat_;
  FeatureAdmission feature_admission_;
  RecordSaver record_saver_{catalog_};
};

}  // namespace peerq::node
