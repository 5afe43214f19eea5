#pragma once
// Cluster membership and the status of each member.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"

namespace peerq::port {

/// The values are stored on disk as bytes, and match those of libraft.
enum class ServerRole : std::uint8_t {
  standby = 0,  ///< Receives the log, but does not vote.
  voter = 1,
  spare = 2,  ///< Receives nothing.
};

struct Server {
  /// Must not be 0.
  PeerId id;
  /// Must not contain NUL.
  std::string address;
  ServerRole role = ServerRole::voter;

  friend bool operator==(const Server&, const Server&) = default;
};

/// The members listed by one entry of the catalog's log.
struct Membership {
  std::vector<Server> servers;
  /// The index of that entry, or 0 if unknown. Of two lists, the one with the higher index is newer.
  LogIndex index;

  Membership(std::vector<Server> all = {}, LogIndex at = {})  // NOLINT(google-explicit-constructor)
      : servers(std::move(all)), index(at) {}
};

/// A peer's progress towards the desired membership. The values are bytes of the wire protocol.
enum class PeerStage : std::uint8_t {
  member = 0,       ///< Matches the desired membership.
  awaited = 1,      ///< Was added, but has not connected yet and has no id.
  joining = 2,      ///< Has connected, and is about to be admitted.
  catching_up = 3,  ///< Is receiving the cluster's data, and becomes a voter afterwards.
  leaving = 4,      ///< Is being removed.
  damaged = 5       ///< Has a stopped shard. If it is corrupt, it is rebuilt from the other peers.
};

/// Whether a peer can be reached now. The values are bytes of the wire protocol.
enum class Reachability : std::uint8_t { unknown = 0, reachable = 1, unreachable = 2 };

/// Why a peer does not keep up with the leader. The values are bytes of the wire protocol.
enum class PeerProblem : std::uint8_t {
  none = 0,                ///< No problem is known.
  disk_full = 1,           ///< Its disk, or `max_disk_bytes`, is full.
  disk_stalled = 2,        ///< A write has been in progress for five election timeouts.
  old_copy = 4,            ///< It has lost entries that it acknowledged, and is being rebuilt.
  shard_stopped = 5,       ///< A shard has stopped there, usually because of corruption.
  version_too_old = 6,     ///< It cannot read the entries that the cluster writes.
  receiving_snapshot = 7,  ///< It needs entries that the leader's log no longer has.
  not_applying = 8         ///< It has not applied committed entries for over 5 s, and reports no cause.
};

/// A peer's progress on the data shard, as reported by that peer.
struct PeerProgress {
  Term term;
  LogIndex applied;
  /// The digest of its state at `applied`.
  StateDigest digest;

  friend bool operator==(const PeerProgress&, const PeerProgress&) = default;
};

/// The space on a peer's disk, as reported by that peer. The fields are those of `DiskMetrics`.
struct DiskUsage {
  std::uint64_t used_bytes = 0;
  std::uint64_t free_bytes = 0;
  std::uint64_t limit_bytes = 0;

  friend bool operator==(const DiskUsage&, const DiskUsage&) = default;
};

/// What a peer has last said about itself, as in `StatusReport`.
struct PeerTraits {
  bool is_new = false;
  bool lists_itself = false;

  friend bool operator==(const PeerTraits&, const PeerTraits&) = default;
};

/// What one peer knows about another, or about itself. A follower gets most of this from the leader.
struct PeerView {
  Server server;
  PeerStage stage = PeerStage::member;
  /// The peer becomes leader only if no other peer can.
  bool drained = false;
  /// The last entry of the data shard that the leader knows this peer has.
  std::optional<LogIndex> has;
  /// The size of the records after `has`, counting only those still in the leader's log.
  std::uint64_t lacks_bytes = 0;
  /// The time since the peer's last message. Unset if it never sent one, or if it is the local peer.
  std::optional<Milliseconds> silent_for;
  /// The progress that the peer last reported.
  std::optional<PeerProgress> progress = {};
  Reachability reachability = Reachability::unknown;
  PeerProblem problem = PeerProblem::none;
  /// As in `DiskReport`. They are not problems, because the peer keeps up.
  bool is_disk_slow = false;
  bool is_disk_low = false;
  /// The peers that run but have no connection with this one. In a follower's report, the only row is its
  /// own, and this lists all members that it is not connected to.
  std::vector<PeerId> cut_off_from = {};
  /// As the catalog records it; empty if there is none.
  std::string zone = {};
  /// Unset without a recent report.
  std::optional<DiskUsage> disk = {};
  /// Unset if they are unknown, or if it is the local peer.
  std::optional<PeerTraits> traits = {};

  friend bool operator==(const PeerView&, const PeerView&) = default;
};

/// The cluster as one peer sees it.
struct ClusterView {
  std::vector<PeerView> peers;
  PeerId self;
  /// The active leader, or 0 if this peer knows of none.
  PeerId serving;
  /// The last entry of the data shard on the peer that observed `PeerView::has`.
  LogIndex last;
  /// The progress of `self`.
  PeerProgress progress;

  friend bool operator==(const ClusterView&, const ClusterView&) = default;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
