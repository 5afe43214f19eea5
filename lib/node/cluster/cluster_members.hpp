#pragma once
// Describes the members of the cluster. The catalog names the *desired* members, and the Raft configurations
// in the shards' logs name the *actual* members (docs/contributing/replication.md, membership).

#include <algorithm>
#include <optional>
#include <vector>

#include "node/cluster/peer_contacts.hpp"
#include "node/shard/node_view.hpp"

namespace peerq::node {

inline const port::Server* find_server(const std::vector<port::Server>& servers, PeerId peer) noexcept {
  const auto found = std::ranges::find(servers, peer, &port::Server::id);
  return found == servers.end() ? nullptr : &*found;
}

inline bool is_voter(const port::Server& server) noexcept { return server.role == port::ServerRole::voter; }

/// Returns the servers that the Raft configurations should name. A peer that was added but has not connected
/// yet has no id, and is left out. If it is to replace another peer, that other peer is listed in its place.
std::vector<port::Server> desired_servers(const std::vector<engine::MemberInfo>& members);

/// Whether `peer`, a member of the cluster, should store replicas of spread shards. `desired` is the
/// catalog's list of members.
bool holds_shards(const std::vector<engine::MemberInfo>& desired, PeerId peer);

/// Answers questions about the members from the shards' statuses, and changes nothing. In a spread shard the
/// members are replicas, not peers. **Thread** the strand that owns `view`.
class ClusterMembers {
 public:
  ClusterMembers(const Context& context, const NodeView& view, const PeerContacts& contacts) noexcept
      : context_(context), view_(view), contacts_(contacts) {}

  /// Returns the desired members. The list is empty if the membership was never changed. In a spread shard it
  /// is always empty.
  const std::vector<engine::MemberInfo>& desired() const noexcept;
  bool is_drained(PeerId peer) const;
  /// Whether the shard's newest configuration makes the peer a voter.
  bool votes_on(ShardId shard, PeerId peer) const;
  /// Whether the peer is a voter in every replicated shard that runs in this store. A peer that is not such a
  /// voter declines to lead.
  bool votes_on_all(PeerId peer) const;
  /// Whether the peer has recently reported a stopped shard.
  bool has_lost_shard(PeerId peer) const;
  port::PeerStage stage_of(const port::Server& member) const;
  /// Whether the shard has had no leader for several election timeouts. A peer that would normally decline to
  /// lead then campaigns anyway (`RaftDriver::may_campaign`).
  bool is_leaderless(ShardId shard) const;

  std::optional<SteadyTime> heard_at(PeerId peer) const { return contacts_.heard_at(peer); }
  std::optional<port::PeerTraits> traits_of(PeerId peer) const { return contacts_.traits_of(peer); }
  /// Whether `peer` is this peer, or has recently sent something. In both cases the peer is called *heard*.
  bool is_heard(PeerId peer) const;
  /// Whether `peer` is this peer, or is both heard and connected. A peer that shuts down closes its
  /// connection. The peer is then unreachable at once, although it counts as heard for a while longer. The
  /// cluster status and the checks of membership changes use this method.
  bool is_reachable(PeerId peer) const;
  /// Returns the peer's last status report about the shard, or null if there is no recent report.
  const PeerReport* recent_report(ShardId shard, PeerId peer) const;

 private:
  const Context& context_;
  const NodeView& view_;
  const PeerContacts& contacts_;
};

}  // namespace peerq::node
