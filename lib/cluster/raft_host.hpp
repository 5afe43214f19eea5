#pragma once
// One replicated shard's part in the cluster: passes peer messages to its Raft group and to the components
// for snapshots and status reports, and sends its heartbeats (docs/internals/replication.md).

#include <vector>

#include "cluster/heartbeat_timer.hpp"
#include "cluster/idle_timers.hpp"
#include "cluster/leader_contact.hpp"
#include "cluster/peer_outbox.hpp"
#include "cluster/quiet_trimmer.hpp"
#include "cluster/snapshots/shard_repair.hpp"
#include "cluster/snapshots/snapshot_sender.hpp"
#include "cluster/status_exchange.hpp"

namespace peerq::node {

/// What a frame from a peer has for one shard.
struct PeerFrame {
  PeerId from;
  std::vector<port::PeerEnvelope> messages = {};
  /// How many status reports it has for other shards.
  unsigned other_reports = 0;
  /// Only a part of it has arrived, and there are no messages yet.
  bool is_partial = false;
};

/// **Thread** the shard's strand.
class RaftHost {
 public:
  RaftHost(ShardRunner& shard, PeerContacts& contacts, SnapshotLimits& snapshot_limits, PeerOutbox& outbox,
           ReopenShard reopen);

  void receive(PeerFrame& frame);
  /// A request has reached the shard, whether or not this peer serves it.
  void note_request(const Request& request);

  // In each step, in this order.

  /// `previous` is when the last step began.
  void note_step(SteadyTime previous);
  /// Election timers, heartbeats and snapshots. Returns whether a snapshot has just replaced the state.
  bool poll();
  /// Sends the messages of this step.
  void flush();
  SteadyTime next_deadline() const;

  /// Releases everything that refers to the store.
  void shut_down();

  ClusterMembers members;
  HeartbeatTimer heartbeat;
  SnapshotSender sender;
  SnapshotReceiver receiver;
  PeerHealth health;
  StatusExchange status;
  IdleTimers idle;

 private:
  void dispatch(PeerId from, port::PeerEnvelope& message, SteadyTime now);
  void receive_raft(port::PeerMessage&& message, SteadyTime now);
  bool is_overloaded() const;
  bool may_campaign();
  bool waits_for_preferred(PeerId candidate);
  bool has_nothing_to_do() const;
  void send_heartbeats();
  std::vector<PeerId> take_skipped_learners();
  void read_records(const port::RecordsWanted& wanted);
  void filter_votes(std::vector<port::PeerEnvelope>& messages);

  ShardRunner& shard_;
  Replica& replica_;
  Context& context_;
  PeerOutbox& outbox_;
  ShardRepair repair_;
  LeaderContact contact_;
  /// When the learners of a large group get a heartbeat in any case.
  HeartbeatTimer learner_heartbeat_ = heartbeat;
  QuietTrimmer trimmer_{shard_, sender};
  /// Since this replica started.
  bool has_had_leader_ = false;
};

}  // namespace peerq::node
