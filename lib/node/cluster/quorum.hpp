#pragma once
// How many voters the cluster can lose, for its status, its log and its metrics.

#include <cstddef>
#include <cstdint>
#include <string>

#include "peerq/port/membership.hpp"

namespace peerq::node {

/// The voters of the main store, as one view of the cluster shows them.
struct Quorum {
  explicit Quorum(const port::ClusterView& view) noexcept {
    for (const port::PeerView& peer : view.peers) {
      if (peer.server.role != port::ServerRole::voter) continue;
      ++voters;
      if (can_acknowledge(peer, view.last)) ++working;
    }
  }

  bool has_majority() const noexcept { return 2 * working > voters; }
  std::uint32_t tolerated_failures() const noexcept {
    return has_majority() ? working - (voters / 2 + 1) : 0;
  }

  std::uint32_t voters = 0;
  /// The voters whose acknowledgements can be counted on.
  std::uint32_t working = 0;

 private:
  /// A disk at its limit may still have its reserve.
  static bool can_acknowledge(const port::PeerView& peer, LogIndex last) noexcept {
    if (peer.reachability == port::Reachability::unreachable) return false;
    switch (peer.problem) {
      case port::PeerProblem::disk_full:
      case port::PeerProblem::disk_stalled: return peer.has.value_or(last) >= last;
      case port::PeerProblem::old_copy:
      case port::PeerProblem::shard_stopped:
      case port::PeerProblem::version_too_old: return false;
      default: return true;
    }
  }
};

/// The warning about a cluster with this many voters that works, but tolerates no failure.
inline std::string no_spare_voter_text(std::size_t voters) {
  const std::string text = "the cluster survives no loss of a voter, because ";
  if (voters < 3) return text + "it has only " + std::to_string(voters) + "; run at least three";
  return text + "only a bare majority of its " + std::to_string(voters) +
         " voters works; restart, repair or replace the others";
}

}  // namespace peerq::node
