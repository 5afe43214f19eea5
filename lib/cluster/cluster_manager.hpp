#pragma once
// This peer's part in a cluster: passes peer messages to the Raft groups and to the components of this
// folder, and sends the heartbeats (docs/internals/replication.md). On a single node it has no shards to
// manage.

#include <chrono>
#include <memory>
#include <vector>

#include "cluster/leader_contact.hpp"
#include "cluster/membership_reconciler.hpp"
#include "cluster/shard_repair.hpp"
#include "cluster/status_exchange.hpp"

namespace peerq::node {

/// **Thread** the strand.
class ClusterManager {
 public:
  ClusterManager(const ShardServices& services, ShardSet& shards, AccessControl& access, ReopenShard reopen);

  /// After recovery: connects to the peers and starts the groups.
  void start();
  /// No messages means that a part of a frame has arrived.
  void receive(PeerId from, std::vector<port::PeerWord>& messages);
  /// For an `engine::ChangeMembers`.
  void admit(const std::shared_ptr<CommandRequest>& request);
  /// Empty on a single node.
  port::ClusterView view() const;

  // In each step, in this order.

  /// `previous` is when the last step began.
  void note_step(SteadyTime previous);
  /// Election timers, heartbeats, and what the leader does with each heartbeat.
  void poll();
  /// Returns whether a snapshot has just replaced the shard's state.
  bool poll_snapshots(ShardRunner& shard);
  void poll_health();
  /// Sends the messages of this step. It runs on the strand so that they keep their order.
  void flush();
  SteadyTime next_deadline();

  /// Releases everything that refers to the store.
  void shut_down();

  void compare_clocks(Replica& replica) const { status_.compare_clocks(replica); }
  ClusterMembers& members() noexcept { return members_; }
  LeaderPlacement& leadership() noexcept { return leadership_; }
  SnapshotSender& snapshot_sender() noexcept { return sender_; }

 private:
  void dispatch(ShardRunner& shard, PeerId from, port::PeerWord& message, SteadyTime now);
  void receive_raft(Replica& replica, port::PeerMessage&& message, SteadyTime now);
  bool is_overloaded(const Replica& replica) const;
  void read_records(ShardRunner& shard, const port::RecordsWanted& wanted);
  void filter_votes(std::vector<port::PeerWord>& messages) const;
  std::chrono::nanoseconds heartbeat_interval() const;

  ShardServices services_;
  ShardSet& shards_;
  AccessControl& access_;
  PeerReports reports_;
  ClusterMembers members_;
  LeaderPlacement leadership_;
  MembershipReconciler reconciler_;
  SnapshotSender sender_;
  SnapshotReceiver receiver_;
  ShardRepair repair_;
  PeerHealth health_;
  StatusExchange status_;
  /// By shard id.
  std::vector<LeaderContact> contacts_;
  SteadyTime heartbeat_at_ = SteadyTime::never();
};

}  // namespace peerq::node
