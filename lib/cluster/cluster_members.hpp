#pragma once
// The members of the cluster: the desired ones, which the catalog names, and the actual ones, which the
// shards' logs name (docs/internals/replication.md, membership).

#include <algorithm>
#include <vector>

#include "cluster/peer_reports.hpp"
#include "shard/shard_set.hpp"

namespace peerq::node {

inline const port::Server* find_server(const std::vector<port::Server>& servers, PeerId peer) noexcept {
  const auto found = std::ranges::find(servers, peer, &port::Server::id);
  return found == servers.end() ? nullptr : &*found;
}

inline bool is_voter(const port::Server& server) noexcept { return server.role == port::ServerRole::voter; }

/// Whether the shard's newest configuration makes the peer a voter.
bool votes_on(const Replica& replica, PeerId peer);

/// The servers that the logs should name. A peer that has yet to connect is not among them; the one that it
/// replaces still is.
std::vector<port::Server> desired_servers(const std::vector<engine::MemberInfo>& members);

/// **Thread** the strand.
class ClusterMembers {
 public:
  ClusterMembers(const Context& context, const ShardSet& shards, const PeerReports& reports) noexcept
      : context_(context), shards_(shards), reports_(reports) {}

  /// Reads the desired members from the catalog.
  void reload();
  /// Tells the network the members of the catalog's log.
  void connect();

  /// Empty if the membership was never changed.
  const std::vector<engine::MemberInfo>& desired() const noexcept { return desired_; }
  bool is_drained(PeerId peer) const;
  /// Whether the peer votes on every shard that runs here. Other peers decline to lead.
  bool votes_on_all(PeerId peer) const;
  /// Whether the peer has recently reported a stopped shard.
  bool has_lost_shard(PeerId peer) const;
  port::PeerStage stage_of(const port::Server& member) const;

  /// The logs of all shards name exactly the desired members. `reload` clears it.
  bool is_reconciled = true;

 private:
  const Context& context_;
  const ShardSet& shards_;
  const PeerReports& reports_;
  std::vector<engine::MemberInfo> desired_;
};

}  // namespace peerq::node
