#pragma once
// Connects one replicated shard to the cluster. The driver passes peer messages to the shard's Raft group and
// to the components for snapshots and status reports, and sends the shard's heartbeats
// (docs/contributing/replication.md).
//
// A leader passes an entry to its connections before it writes the entry to its own disk, so that the
// followers write in parallel with it. The entry is not copied: the frames for all followers share its
// buffer.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>
#include <vector>

#include "node/cluster/election_log.hpp"
#include "node/cluster/heartbeat_timer.hpp"
#include "node/cluster/leader_contact.hpp"
#include "node/cluster/peer_outbox.hpp"
#include "node/cluster/read_barrier.hpp"
#include "node/cluster/snapshots/shard_repair.hpp"
#include "node/cluster/snapshots/snapshot_sender.hpp"
#include "node/cluster/status_exchange.hpp"
#include "node/shard/replica.hpp"

namespace peerq::node {

/// Slows the heartbeat and election timers of a spread shard that has no requests
/// (docs/contributing/sharding.md, replicas). The timers are never stopped, so a group that has lost its
/// leader always recovers by itself. **Thread** the shard's strand.
class IdleTimers {
 public:
  IdleTimers(Context& context, Replica& replica, HeartbeatTimer& heartbeat, ReadBarrier& reads) noexcept
      : context_(context),
        replica_(replica),
        heartbeat_(heartbeat),
        reads_(reads),
        election_timeout_(context.election_timeout) {}

  /// Records activity in the shard, and returns the timers to their normal speed.
  void wake() {
    active_at_ = context_.now;
    set_idle(false);
  }
  /// Whether this is a spread shard that nothing has woken for `quiet_time`.
  bool may_idle() const noexcept { return context_.is_spread() && context_.now - active_at_ >= quiet_time; }

  void set_idle(bool is_idle) {
    if (std::exchange(replica_.raft.is_idle, is_idle) == is_idle) return;
    const auto factor =
        is_idle ? std::max(static_cast<unsigned>(idle_election_timeout / election_timeout_), 1U) : 1U;
    context_.election_timeout = election_timeout_ * factor;
    replica_.group->slow_down(context_.now, factor);
    heartbeat_.slow_down(context_.now, factor);
    // Raise the read barrier, because an idle leader may have been replaced without noticing. That can happen
    // if a request wakes only a follower. The follower returns to the short election timeout, so it can time
    // out between the idle leader's rare heartbeats and start an election.
    reads_.raise();
  }

 private:
  static constexpr auto quiet_time = std::chrono::seconds(3);
  static constexpr Milliseconds idle_election_timeout{6'000};

  Context& context_;
  Replica& replica_;
  HeartbeatTimer& heartbeat_;
  ReadBarrier& reads_;
  const Milliseconds election_timeout_;
  SteadyTime active_at_;
};

/// A replica keeps recent entries in memory and in its log, in case a slow follower needs them. Normally
/// these entries are dropped as newer ones arrive, but a quiet shard gets few or no new entries. In a quiet
/// shard, this class drops the kept entries once every member has stored them.
///
/// The trimmer needs no timer: every heartbeat causes a step on each peer, and every step calls `poll`.
/// **Thread** the shard's strand.
class QuietTrimmer {
 public:
  QuietTrimmer(ShardRunner& shard, SnapshotSender& sender) noexcept
      : services_(shard.services), replica_(shard.replica), sender_(sender) {}

  void poll() {
    if (services_.context.now < check_at_ || !replica_.takes_part() || replica_.raft.installing) return;
    check_at_ = services_.context.now + period;
    port::Consensus& group = *replica_.group;
    const LogIndex replicated = replica_.raft.replicated;
    const bool is_quiet = group.bytes_behind(std::exchange(last_, group.last())) <= quiet_bytes_max;
    const std::uint64_t unneeded = group.bytes_behind(LogIndex()) - group.bytes_behind(replicated);
    // After a restart, the checkpoint may be ahead of the known commit index. Do not trim until the commit
    // index has caught up.
    if (!is_quiet || unneeded < unneeded_bytes_min || replica_.committed < replica_.saved.index) return;
    // Do not trim during a snapshot transfer, because a trim on a full disk restarts the transfer.
    if (!replica_.raft.peers.receiving.empty()) return;
    group.drop_cache(replicated);
    // The log can be trimmed only up to the last checkpoint. If that is too old, request a new one.
    if (replica_.saved.index < replicated) replica_.unsaved.is_pressed = true;
    sender_.trim_log();
    services_.writer.hurry();
  }

 private:
  /// A shard is quiet if its log has grown by at most `quiet_bytes_max` in this time.
  static constexpr auto period = std::chrono::seconds(3);
  static constexpr std::uint64_t quiet_bytes_max = 32 * 1024;
  /// Trimming fewer bytes than this is not worth a checkpoint.
  static constexpr std::uint64_t unneeded_bytes_min = 256 * 1024;

  const ShardServices& services_;
  Replica& replica_;
  SnapshotSender& sender_;
  SteadyTime check_at_;
  /// The end of the log at the last check.
  LogIndex last_;
};

/// The contents of a peer's frame that concern one shard.
struct PeerFrame {
  PeerId from;
  std::vector<port::PeerEnvelope> messages = {};
  /// The number of status reports in the frame that are for other shards.
  unsigned other_reports = 0;
  /// True if only a part of the frame has arrived. `messages` is then empty.
  bool is_partial = false;
};

/// **Thread** the shard's strand.
class RaftDriver {
 public:
  /// `outbox` is null for a spread shard.
  RaftDriver(ShardRunner& shard, PeerContacts& contacts, SnapshotLimits& snapshot_limits, PeerOutbox* outbox,
             ReopenShard reopen);

  void receive(PeerFrame& frame);
  /// Records that a request has reached the shard, whether or not this peer serves it. This may wake an idle
  /// shard.
  void note_request(const Request& request);

  // The shard's loop calls the next three methods in each step, in this order.

  /// Raises the read barrier if the shard has had no step for a long time. `previous` is the time at which
  /// the previous step began.
  void note_step(SteadyTime previous);
  /// Runs the election timer, sends the heartbeats that are due, and advances snapshot transfers. Returns
  /// whether a snapshot has just replaced the shard's state.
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
  ReadBarrier reads;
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
  PeerOutbox* outbox_;
  ShardRepair repair_;
  LeaderContact contact_;
  /// Schedules the heartbeats that go to all learners of a large group, including those that are up to date.
  HeartbeatTimer learner_heartbeat_ = heartbeat;
  QuietTrimmer trimmer_{shard_, sender};
  /// True if this replica has known a leader at any time since it started.
  bool has_had_leader_ = false;
  ElectionLog elections_{context_, replica_};
};

}  // namespace peerq::node
