#include "node/cluster/shard_recovery.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <span>

#include "peerq/engine/catalog/shard_changes.hpp"

namespace peerq::node {
namespace {

constexpr std::size_t logged_queues_max = 20;

/// Any reachable peer will do. If it is a poor choice, the planner (lib/node/placement) moves the replica
/// later.
PeerId choose_peer_for_empty_shard(ShardRunner& catalog, const ClusterMembers& members) {
  for (const port::Server& server : catalog.replica.group->members()) {
    if (holds_shards(members.desired(), server.id) && members.is_reachable(server.id) &&
        !members.is_drained(server.id))
      return server.id;
  }
  return catalog.services.context.self;
}

void log_recovery(ShardRunner& catalog, const engine::ChangeShards& change) {
  const auto queues = queues_on(catalog.view.catalog(), change.shard);
  const auto shown = std::span(queues).first(std::min(queues.size(), logged_queues_max));
  const std::string loss = queues.empty()
                               ? "it has no queues"
                               : fmt::format("these queues may lose messages: {}{}", fmt::join(shown, ", "),
                                             shown.size() < queues.size() ? " and more" : "");
  catalog.services.context.observer->log(
      LogLevel::warning,
      fmt::format("shard {} has lost its majority; {} peer {}; {}", change.shard.value,
                  change.replica != ReplicaId() ? "recovering it from" : "starting it empty on",
                  change.peer.value, loss));
}

}  // namespace

std::vector<std::string> queues_on(const CatalogView& catalog, ShardId shard) {
  std::vector<std::string> names;
  catalog.queues.visit_keys([&](QueueId id) {
    const QueuePlace& queue = *catalog.queues.find(id);
    if (queue.spread != nullptr && std::ranges::contains(queue.spread->shards, shard))
      names.push_back(queue.name);
  });
  std::ranges::sort(names);
  return names;
}

std::string recovery_advice(ShardId shard) {
  return fmt::format("if most of its replicas are lost for good, run peerq cluster recover-shard {}",
                     shard.value);
}

Error has_majority_error(ShardId shard) {
  return {errc::invalid_argument,
          fmt::format("shard {} has a majority of its replicas on reachable peers, so it is not recovered",
                      shard.value)};
}

Error admit_recovery(ShardRunner& catalog, const ClusterMembers& members, engine::ChangeShards& change) {
  if (!catalog.services.context.is_clustered())
    return {errc::not_supported, "this node is not part of a cluster"};
  // The shard's version changes whenever its replicas change. The catalog checks the version again when it
  // applies the command, so the recovery takes effect only if the replicas are still those that are counted
  // here.
  const engine::ShardPlace* const shard = catalog.view.catalog().shards->find(change.shard);
  if (shard == nullptr || shard->version != change.version)
    return {errc::in_use, fmt::format("shard {} has changed meanwhile", change.shard.value)};
  const auto is_reachable = [&members](PeerId peer) { return members.is_reachable(peer); };
  if (!engine::may_lack_majority(*shard, is_reachable)) return has_majority_error(change.shard);
  const auto survivors = engine::survivors_of(*shard, is_reachable);
  if (change.replica == ReplicaId()) {
    change.peer = choose_peer_for_empty_shard(catalog, members);
  } else if (!std::ranges::contains(survivors, change.replica, &engine::ReplicaPlace::id)) {
    return {errc::invalid_argument, fmt::format("peer {} has no reachable replica of shard {}",
                                                change.peer.value, change.shard.value)};
  }
  log_recovery(catalog, change);
  return {};
}

}  // namespace peerq::node
