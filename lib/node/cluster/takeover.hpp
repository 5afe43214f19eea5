#pragma once
// A peer is *new* from the time it joins the cluster until it first reports that it is ready. If a member has
// stopped, a new peer is presumably its replacement, and so takes over that member's vote and replicas (R43).
// The new peer does not report that it is ready until this takeover is complete. The delay matters during a
// rolling update, because a platform such as Kubernetes stops the next peer as soon as the new one is ready.

#include <chrono>

#include "node/shard/shard_status.hpp"

namespace peerq::node {

/// How long a member must have been silent before a standby takes its vote, and a new peer its replicas.
inline constexpr auto takeover_after = std::chrono::seconds(30);

/// Whether a vote or a replica may still move to the peer. Only the catalog's leader knows this. `catalog` is
/// the status of the catalog shard.
inline bool is_takeover_pending(const ShardStatus& catalog, Term term, PeerId peer) {
  if (catalog.catalog->members.empty()) return false;
  return catalog.takeovers.term != term || !catalog.takeovers.ruled_out.contains(peer);
}

/// Whether this peer still waits for the leader to confirm that no vote or replica will move to it. Any peer
/// may call this.
inline bool awaits_takeover(const ShardStatus& catalog, PeerId self) {
  if (catalog.role.is_raft_leader) return is_takeover_pending(catalog, catalog.role.term, self);
  const PeerReport* const report = catalog.raft->peers.report_of(catalog.role.leader);
  return report == nullptr || report->status.awaits_takeover;
}

}  // namespace peerq::node
