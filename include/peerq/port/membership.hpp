#pragma once
// Who is in a cluster.

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"

namespace peerq::port {

/// Numbers are bytes on disk and libraft's own.
enum class ServerRole : std::uint8_t {
  standby = 0,  ///< Gets the log, does not vote.
  voter = 1,
  spare = 2,  ///< Gets nothing.
};

struct Server {
  /// Not 0.
  PeerId id;
  /// Without NUL.
  std::string address;
  ServerRole role = ServerRole::voter;

  friend bool operator==(const Server&, const Server&) = default;
};

/// The members as one entry of the catalog's log names them.
struct Membership {
  std::vector<Server> servers;
  /// That entry: of two lists the one with the higher index is newer. 0: unknown.
  LogIndex index;

  Membership(std::vector<Server> all = {}, LogIndex at = {})  // NOLINT(google-explicit-constructor)
      : servers(std::move(all)), index(at) {}
};

/// Where a peer stands between what is wanted and what is. Numbers are bytes of the protocol.
enum class PeerStage : std::uint8_t {
  member = 0,       ///< As it is wanted.
  awaited = 1,      ///< It was added, and has yet to come: it has no id.
  joining = 2,      ///< It has come; the others are about to take it in.
  catching_up = 3,  ///< It gets what the others have; then it votes.
  leaving = 4,      ///< It is not wanted any more.
  damaged = 5       ///< A shard has stopped there: if it was for damage, it is rebuilt from the others.
};

/// Whether a peer can be reached now. Numbers are bytes of the protocol.
enum class Reachability : std::uint8_t { unknown = 0, reachable = 1, unreachable = 2 };

/// Why a peer does not keep up with the leader. Numbers are bytes of the protocol.
enum class PeerProblem : std::uint8_t {
  none = 0,                  ///< No problem is known.
  disk_full = 1,             ///< Its disk, or `max_disk_bytes`, is full.
  disk_stalled = 2,          ///< A write has been in progress for five election timeouts.
  disk_full_or_stalled = 3,  ///< Reported by an older version, which does not tell the two apart.
  old_copy = 4,              ///< It has lost entries that it acknowledged, and is being rebuilt.
  shard_stopped = 5,         ///< A shard has stopped there, usually because of corruption.
  version_too_old = 6,       ///< It cannot read the entries that the cluster writes.
  receiving_snapshot = 7,    ///< It needs entries that the leader's log no longer has.
  not_applying = 8           ///< It has stopped applying committed entries, and reports no cause.
};

/// How far a peer is with the data shard, by its own word.
struct PeerProgress {
  Term term;
  LogIndex applied;
  /// Of its state at `applied`.
  StateDigest digest;

  friend bool operator==(const PeerProgress&, const PeerProgress&) = default;
};

/// What one peer knows of another, or of itself. Who does not lead has most of it from who does.
struct PeerView {
  Server server;
  PeerStage stage = PeerStage::member;
  /// It leads only when nobody else can.
  bool drained = false;
  /// The last entry of the data shard that who leads knows it to have.
  std::optional<LogIndex> has;
  /// Of the records behind that one, as far as the log of who leads still has them.
  std::uint64_t lacks_bytes = 0;
  /// How long ago it last said something; none: never, or it is this one.
  std::optional<Milliseconds> silent_for;
  /// The last that was heard.
  std::optional<PeerProgress> progress = {};
  /// Older versions send neither of these.
  Reachability reachability = Reachability::unknown;
  PeerProblem problem = PeerProblem::none;

  friend bool operator==(const PeerView&, const PeerView&) = default;
};

/// The cluster as one peer sees it.
struct ClusterView {
  std::vector<PeerView> peers;
  PeerId self;
  /// 0: nobody that is known here.
  PeerId serving;
  /// The last entry of the data shard, where `PeerView::has` was seen.
  LogIndex last;
  /// Of `self`.
  PeerProgress progress;

  friend bool operator==(const ClusterView&, const ClusterView&) = default;
};

}  // namespace peerq::port
