#pragma once
// A *new* peer has joined the cluster and has not been ready yet. It is presumably the replacement of any
// member that has stopped, so it takes over that member's vote and replicas (R43). Its start is not complete
// until then, because the platform takes its readiness as the signal to stop the next peer.

#include <chrono>

#include "shard/shard_status.hpp"

namespace peerq::node {

/// How long a member must have been silent before a new peer takes its place.
inline constexpr auto takeover_after = std::chrono::seconds(30);

/// On the catalog's leader: whether a vote or a replica may still move to the peer. `catalog` is the status
/// of that shard.
inline bool is_takeover_pending(const ShardStatus& catalog, Term term, PeerId peer) {
  if (catalog.catalog->members.empty()) return false;
  return catalog.takeovers.term != term || !catalog.takeovers.ruled_out.contains(peer);
}

/// On any peer: whether the leader has yet to tell it that nothing will move to it. A leader of a release
/// before 0.5.0 never makes it wait.
inline bool awaits_takeover(const ShardStatus& catalog, PeerId self) {
  if (catalog.role.is_raft_leader) return is_takeover_pending(catalog, catalog.role.term, self);
  const PeerReport* const report = catalog.raft->peers.report_of(catalog.role.leader);
  return report == nullptr || report->status.awaits_takeover;
}

}  // namespace peerq::node
