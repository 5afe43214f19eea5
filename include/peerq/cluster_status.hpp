#pragma once
// What can be seen of a cluster and its peers.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/time.hpp"
#include "peerq/port/membership.hpp"

namespace peerq {

/// Between what is wanted and what is: `member`, `awaited` (it was added and has yet to come), `joining`,
/// `catching_up` (`lag` says how far it is; then it votes), `leaving`; or `damaged`: a part of it has
/// stopped, and after damage is rebuilt from the others.
using port::PeerStage;

/// Why a peer does not keep up with the leader.
using port::PeerProblem;

/// The cause and the remedy, worded to follow "peer 7 ". Empty for `none`.
PEERQ_API std::string_view explanation_of(PeerProblem problem) noexcept;

/// What is known of a peer. Who leads hears from all, and tells the others: theirs is up to a second older.
struct PeerStatus {
  /// 0: it has yet to come.
  std::uint64_t id = 0;
  std::string address = {};
  PeerStage stage = PeerStage::member;
  /// Its vote counts; else it only follows.
  bool votes = true;
  bool is_this = false;
  /// It serves all requests.
  bool serves = false;
  /// It leads only when nobody else can: see `QueueService::drain_peer`.
  bool drained = false;
  /// How many entries of the queues' log it lacks. None: nobody leads, or who does has yet to tell.
  std::optional<std::uint64_t> lag = {};
  /// The bytes of these entries. A peer that lacks more than the log still has gets the whole state before:
  /// then also what is left of that, roughly.
  std::optional<std::uint64_t> lag_bytes = {};
  /// How long ago it was last heard; none: never, or it is this one.
  std::optional<Milliseconds> silent_for = {};
  /// As in `ClusterStatus`, by the last word of that peer; none: nothing was heard.
  std::optional<std::uint64_t> term = {};
  std::optional<std::uint64_t> applied = {};
  std::optional<std::string> digest = {};
  /// Whether the leader can reach it now or, without a leader, the peer that was asked. None: not known.
  /// Unless this is true, `term`, `applied` and `digest` may be out of date.
  std::optional<bool> reachable = {};
  /// Always `none` for an unreachable peer.
  PeerProblem problem = PeerProblem::none;
};

/// As one peer sees it.
struct ClusterStatus {
  /// Raised with each election.
  std::uint64_t term = 0;
  /// The last entry of the queues' log that is in this peer's queues.
  std::uint64_t applied = 0;
  /// What tells this peer's queues as of `applied` from others, 32 hex digits: two peers with the same
  /// `applied` have the same digest, or one of them is wrong. Who differs from most stops by itself.
  std::string digest = {};
  /// None: this node is alone.
  std::vector<PeerStatus> peers = {};
  /// The peer that was asked is the active leader or hears from it. True for a single node.
  bool has_leader = true;
  /// There is a leader, and a majority of the voters is reachable and can store entries, so requests can be
  /// committed. True for a single node.
  bool has_quorum = true;

  /// Nobody is on the way in or out, neither of the queues nor of the catalog.
  bool is_settled() const noexcept {
    for (const PeerStatus& peer : peers) {
      if (peer.stage != PeerStage::member && peer.stage != PeerStage::damaged) return false;
    }
    return true;
  }
};

struct AddPeerOptions {
  /// Its vote is to count, once it has what the others have. Else it only follows, until it is promoted.
  bool votes = true;
};

}  // namespace peerq
