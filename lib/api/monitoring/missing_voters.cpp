#include "api/monitoring/missing_voters.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <vector>

#include "node/cluster/cluster_members.hpp"
#include "peerq/engine/catalog/shard_changes.hpp"

namespace peerq::detail {
namespace {

/// How long a restarted peer waits for a repair to begin, and to end. Without these limits, one shard that
/// cannot be repaired would in time make every peer unready.
constexpr auto repair_start_patience = std::chrono::seconds(10);
constexpr auto repair_end_patience = std::chrono::minutes(10);

/// Whether a shard of the root has yet to promote this peer, or to drop a voter that is no longer desired.
bool root_lacks_voter(const node::ShardStatus& shard, const std::vector<port::Server>& desired, PeerId self) {
  const port::Server* const wanted = node::find_server(desired, self);
  if (wanted == nullptr || !node::is_voter(*wanted)) return false;
  const std::vector<port::Server>& actual = shard.raft->committed_members;
  const auto is_former_voter = [&desired](const port::Server& server) {
    return node::is_voter(server) && node::find_server(desired, server.id) == nullptr;
  };
  const port::Server* const own = node::find_server(actual, self);
  return own == nullptr || !node::is_voter(*own) || std::ranges::any_of(actual, is_former_voter);
}

/// A leaving replica stays in the shard map until Raft has committed its removal and the promotion of its
/// successor, on whichever peer that is. So an outdated map can only prolong the wait.
bool spread_shard_lacks_voter(const engine::ShardPlace& shard, const node::CatalogView& catalog,
                              PeerId self) {
  std::size_t voters = 0;
  for (const engine::ReplicaPlace& replica : shard.replicas) {
    if (!node::holds_shards(catalog.members, replica.peer)) return true;
    if (replica.is_lost && replica.peer == self) return true;
    if (replica.stage != engine::ReplicaStage::joining) ++voters;
  }
  std::size_t holders = 0;
  for (const engine::MemberInfo& member : catalog.members) {
    const PeerId peer = member.row.peer;
    if (peer == PeerId() || !node::holds_shards(catalog.members, peer)) continue;
    // While peers are short, a running standby gets a vote. One without a vote may never return.
    if (member.row.votes || !member.row.is_reserve || peer == self) ++holders;
  }
  return voters < engine::replica_target(catalog.shards->options, holders);
}

/// Whether the shard is replacing a replica that this peer has lost, or whose peer has left the cluster.
bool is_under_repair(const engine::ShardPlace& shard, const std::vector<port::Server>& members, PeerId self) {
  return std::ranges::any_of(shard.replicas, [&](const engine::ReplicaPlace& replica) {
    if (replica.stays()) return false;
    return replica.peer == self ? replica.is_lost : node::find_server(members, replica.peer) == nullptr;
  });
}

}  // namespace

bool awaits_missing_voters(const node::LocalNode& peer, bool started_without_log) {
  if (!peer.is_clustered()) return false;
  const auto root = peer.root()->board()->get(catalog_shard);
  const auto data = peer.root()->board()->get(data_shard);
  PEERQ_ASSERT(root->raft != nullptr && data->raft != nullptr);
  const node::CatalogView& catalog = *root->catalog;
  const PeerId self = peer.self();
  if (!node::holds_shards(catalog.members, self)) return false;

  const SteadyTime now = peer.environment().clock->steady();
  const auto waited = now - root->caught_up_at.value_or(now);
  if (!started_without_log && waited >= repair_start_patience) {
    return waited < repair_end_patience && std::ranges::any_of(
                                               catalog.shards->shards,
                                               [&](const engine::ShardPlace& shard) {
                                                 return is_under_repair(shard, root->raft->members, self);
                                               });
  }
  const std::vector<port::Server> desired = node::desired_servers(catalog.members);
  if (root_lacks_voter(*root, desired, self) || root_lacks_voter(*data, desired, self)) return true;
  return std::ranges::any_of(catalog.shards->shards, [&](const engine::ShardPlace& shard) {
    return spread_shard_lacks_voter(shard, catalog, self);
  });
}

}  // namespace peerq::detail
