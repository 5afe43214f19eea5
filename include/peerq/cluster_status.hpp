#pragma once
// The status of a cluster and its peers.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/spreading.hpp"
#include "peerq/base/time.hpp"
#include "peerq/port/shard_view.hpp"

namespace peerq {

/// A peer's stage of membership.
using port::PeerStage;

/// Why a peer does not keep up with the leader.
using port::PeerProblem;

/// Returns the cause and the remedy, worded to follow "peer 7 ". Empty for `none`.
PEERQ_API std::string_view explanation_of(PeerProblem problem) noexcept;

/// The status of one peer. The leader collects it and passes it on, so a follower's view is up to a second
/// older.
struct PeerStatus {
  /// 0 if the peer has not joined yet.
  std::uint64_t id = 0;
  std::string address = {};
  /// `member`, `awaited` (added, but not yet connected), `joining`, `catching_up` (`lag` shows how far behind
  /// it is; it votes afterwards), `leaving`, or `damaged` (one of its shards has stopped; a corrupt shard is
  /// rebuilt from the other peers).
  PeerStage stage = PeerStage::member;
  /// True for a voter, false for a learner.
  bool votes = true;
  /// This is the peer that was asked.
  bool is_this = false;
  /// The peer is the active leader.
  bool serves = false;
  /// The peer leads only if no other can; see `QueueService::drain_peer`.
  bool drained = false;
  /// How many entries of the queues' log the peer lacks. Empty if there is no leader, or it has not reported
  /// yet.
  std::optional<std::uint64_t> lag = {};
  /// The size of those entries. If the peer needs a snapshot first, this includes an estimate of the
  /// snapshot's remaining bytes.
  std::optional<std::uint64_t> lag_bytes = {};
  /// Time since the last message from the peer. Empty if there was none, and for the peer that was asked.
  std::optional<Milliseconds> silent_for = {};
  /// As in `ClusterStatus`, from the peer's latest report. Empty if there was none.
  std::optional<std::uint64_t> term = {};
  std::optional<std::uint64_t> applied = {};
  std::optional<std::string> digest = {};
  /// Whether the leader (or, without one, the peer that was asked) can reach the peer now; empty if unknown.
  /// It cannot if they are not connected, or the peer has been silent for three election timeouts.
  /// Unless this is true, `term`, `applied` and `digest` may be out of date.
  std::optional<bool> reachable = {};
  /// Why the peer does not keep up; always `none` for an unreachable peer.
  /// - `disk_full`: its disk or `max_disk_bytes` is full.
  /// - `disk_stalled`: a write has taken five election timeouts.
  /// - `old_copy`: it has lost entries that it acknowledged, and is being rebuilt. An old copy of a directory
  ///   is detected only if the leader has not changed since the peer last ran. Otherwise the peer's votes are
  ///   unsafe until it has caught up.
  /// - `shard_stopped`: one of its shards has stopped, usually because of corruption.
  /// - `version_too_old`: it cannot read the cluster's entries.
  /// - `receiving_snapshot`: it is new, or needs entries that the leader's log no longer has.
  /// - `not_applying`: it has applied no pending committed entry for 5 s, and reports no cause.
  PeerProblem problem = PeerProblem::none;
  /// Its writes have taken 100 ms or more for several seconds. It leaves the leadership to faster peers.
  bool is_disk_slow = false;
  /// It has recently refused a request for lack of disk space, although smaller ones fit. It leaves the
  /// leadership to peers with more space.
  bool is_disk_low = false;
  /// The peers that run, as this one does, but have had no connection with it for 3 s.
  std::vector<std::uint64_t> cut_off_from = {};
  /// The peer's `ClusterOptions::zone`. Empty if it has none, or the cluster has not recorded it yet.
  std::string zone = {};
};

/// Returns the cause and the remedy of a slow or nearly full disk and of each cut link, worded to follow
/// "peer 7 ". Unlike a `problem`, these do not keep the peer from storing entries.
PEERQ_API std::vector<std::string> warnings_of(const PeerStatus& peer);

/// Whether a replica is a `member` of its shard, or is `joining` or `leaving` in a move.
using engine::ReplicaStage;

/// One peer's copy of a spread shard.
struct ReplicaSummary {
  std::uint64_t id = 0;
  std::uint64_t peer = 0;
  ReplicaStage stage = ReplicaStage::member;
  /// Its files are missing or unreadable, or it has failed. A new replica takes its place.
  ///
  /// One that stops after a failed rebuild, read or write is replaced at most three times per shard until the
  /// peer restarts. After a failed write, `peerq serve` exits instead, and opens the same replica when it is
  /// restarted. If a replica cannot be opened for another reason, such as a full disk, the peer logs that and
  /// tries again every 2 s.
  bool is_lost = false;
  /// The size of what it has yet to receive. This and the rest are empty while the shard has no leader.
  std::optional<std::uint64_t> lag_bytes = {};
  std::optional<bool> reachable = {};
  PeerProblem problem = PeerProblem::none;
};

/// A shard of spread queues.
struct ShardSummary {
  std::uint32_t id = 0;
  /// The peer that leads it; 0 if none has answered. The size and load are then 0 too.
  std::uint64_t leader = 0;
  std::vector<ReplicaSummary> replicas = {};
  /// How many queues have a part on it.
  std::uint64_t queues = 0;
  /// The size of one replica's files.
  std::uint64_t bytes = 0;
  /// The messages that were sent, received or settled per second, over the last 2 to 4 s.
  std::uint64_t operations_per_second = 0;
  /// It has had no request for some seconds, and runs on slow timers.
  bool is_idle = false;

  bool is_moving() const noexcept {
    for (const ReplicaSummary& replica : replicas) {
      if (replica.stage != ReplicaStage::member) return true;
    }
    return false;
  }
};

/// The cluster as one peer sees it. It recommends no number of peers, because what a peer can sustain depends
/// on its hardware and on the sizes of messages and batches.
struct ClusterStatus {
  /// The Raft term, which rises with each election.
  std::uint64_t term = 0;
  /// The last entry of the queues' log that this peer has applied.
  std::uint64_t applied = 0;
  /// A digest of this peer's queues as of `applied`, 32 hex digits. Peers with equal `applied` have equal
  /// digests unless one is faulty. They are compared every second, and a peer that differs from the majority
  /// stops itself.
  std::string digest = {};
  /// Empty for a single node.
  std::vector<PeerStatus> peers = {};
  /// The peer that was asked is the active leader or hears from it. True for a single node.
  bool has_leader = true;
  /// There is a leader, and a majority of the voters is reachable and can store entries, so requests can be
  /// committed. True for a single node.
  bool has_quorum = true;
  /// How many more voters can fail before the cluster loses its quorum: 1 for three that work, and 0 for two.
  /// It is also 0 without a quorum, and for a single node.
  std::uint32_t tolerated_failures = 0;
  /// The shards of spread queues, also on a single node. The fields above are about the other queues.
  std::vector<ShardSummary> shards = {};
  ShardOptions shard_options = {};
  /// The queues that are being spread.
  std::vector<SpreadStatus> spreading = {};

  /// Whether the shard has fewer replicas on members than the voters alone could store. It then survives
  /// fewer failures than it should, until the cluster has added some.
  bool lacks_replicas(const ShardSummary& shard) const noexcept {
    std::size_t voters = 0;
    std::size_t replicas = 0;
    for (const PeerStatus& peer : peers) {
      voters += peer.votes && peer.stage == PeerStage::member ? 1 : 0;
      for (const ReplicaSummary& replica : shard.replicas)
        replicas += replica.peer == peer.id && !replica.is_lost ? 1 : 0;
    }
    return replicas < voters && replicas < shard_options.replicas;
  }

  /// Returns true if no peer is joining or leaving, and no replica is moving or missing.
  bool is_settled() const noexcept {
    for (const ShardSummary& shard : shards) {
      if (shard.is_moving() || lacks_replicas(shard)) return false;
    }
    for (const PeerStatus& peer : peers) {
      if (peer.stage != PeerStage::member && peer.stage != PeerStage::damaged) return false;
    }
    return true;
  }
};

/// Returns the cause and the remedy if the cluster works, but would stop with the next voter that fails.
/// Otherwise, and for a single node, it is empty.
PEERQ_API std::string redundancy_warning(const ClusterStatus& status);

/// What would stop if all peers of one zone were lost now.
struct ZoneRisk {
  std::string zone = {};
  /// The cluster's voters would have no majority.
  bool stops_cluster = false;
  /// The spread shards that would have no majority.
  std::vector<std::uint32_t> shards = {};
};

/// Returns the zones whose loss would stop something that works now, in the order of their names. With only
/// two zones, there is always one.
PEERQ_API std::vector<ZoneRisk> zone_risks(const ClusterStatus& status);

/// For `QueueService::recover_shard`.
/// - New peers join without waiting for the shard. A removed or replaced peer that the shard needs stays
///   listed as a `leaving` learner, so that it can still return. It leaves when the shard is recovered, after
///   10 minutes, or when its successor takes its address.
/// - A lost peer that returns deletes its old replica once the recovered shard has had a leader, or is
///   refused if it has left the cluster.
/// - A shard whose queues have all been deleted is recovered automatically, once its missing peers have been
///   removed or replaced, or have been unreachable for 10 minutes. The rule about versions applies here too;
///   the leader logs a refusal once, and keeps trying.
struct ShardRecoveryOptions {
  /// The peer from whose replica the shard continues. It may be 0 if only one has survived.
  std::uint64_t survivor = 0;
  /// Starts the shard empty instead, even if a replica has survived.
  bool give_up = false;
  /// Only checks, and reports what would be done.
  bool dry_run = false;
};

struct ShardRecoverySummary {
  /// The peer from whose replica the shard continues; 0 if it is given up.
  std::uint64_t survivor = 0;
  /// How many queues have a part on the shard. The cluster's leader logs their names.
  std::uint64_t queues = 0;
  /// A human-readable description of what may be lost.
  std::string warning = {};
};

struct AddPeerOptions {
  /// If true, the peer becomes a voter once it has caught up. Otherwise it is a learner until it is promoted.
  bool votes = true;
  /// Whether a learner stores replicas of spread shards; a voter always does. Peers beyond the first three or
  /// five should be such learners.
  bool holds_shards = false;
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
