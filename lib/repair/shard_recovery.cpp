// QueueService: the recovery of one spread shard while the cluster runs.

#include "node/cluster/shard_recovery.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "api/calls.hpp"
#include "node/cluster/peer_health.hpp"
#include "peerq/engine/catalog/shard_changes.hpp"
#include "peerq/queue_service.hpp"

namespace peerq {

namespace {

/// Names a peer whose replica is lost but may still have files. Empty if there is none.
std::string salvage_advice(const port::ShardView& shard) {
  for (const port::ReplicaView& replica : shard.replicas) {
    if (!replica.place.is_lost) continue;
    return fmt::format(
        "The replica on peer {} is damaged or missing, and giving up deletes what is left of it. To save its "
        "intact messages, first stop that peer and run peerq salvage on its data directory",
        replica.place.peer.value);
  }
  return {};
}

/// The replica from which the shard is to continue, or one with id 0 if it is given up. A peer counts as
/// reachable unless it is known not to be, so that the ignorance of a new leader permits nothing.
Result<engine::ReplicaPlace> choose_survivor(const port::ShardView& shard, const port::ClusterView& cluster,
                                             const ShardRecoveryOptions& options) {
  engine::ShardPlace place{.id = shard.id};
  for (const port::ReplicaView& replica : shard.replicas) place.replicas.push_back(replica.place);
  const auto is_up = [&cluster](PeerId id) {
    const port::PeerView* const peer = node::row_of(cluster, id);
    return peer != nullptr && peer->reachability != port::Reachability::unreachable;
  };
  if (shard.leader != PeerId() || !engine::may_lack_majority(place, is_up))
    return node::has_majority_error(shard.id);
  if (options.give_up) return engine::ReplicaPlace();
  const auto survivors = engine::survivors_of(place, is_up);
  std::vector<std::uint64_t> peers;
  for (const engine::ReplicaPlace& replica : survivors) {
    if (options.survivor == 0 ? survivors.size() == 1 : options.survivor == replica.peer.value)
      return replica;
    peers.push_back(replica.peer.value);
  }
  if (peers.empty()) {
    const bool may_return = std::ranges::contains(place.replicas, false, &engine::ReplicaPlace::is_lost);
    const std::string advice = salvage_advice(shard);
    return Error(
        errc::invalid_argument,
        fmt::format("no intact replica of shard {} is reachable; {}set `give_up` to lose its messages{}",
                    shard.id.value, may_return ? "restart a peer that has one, or " : "",
                    advice.empty() ? "" : ". " + advice));
  }
  return Error(errc::invalid_argument,
               fmt::format("`survivor` must be a peer with a reachable replica of shard {}: {}",
                           shard.id.value, fmt::join(peers, " or ")));
}

std::string loss_text(const port::ShardView& shard, PeerId survivor) {
  const std::string queues = fmt::format("{} {}", shard.queues, shard.queues == 1 ? "queue" : "queues");
  if (survivor == PeerId()) {
    const std::string advice = salvage_advice(shard);
    return fmt::format(
        "Shard {} has parts of {}, and starts empty. All its messages, schedules and "
        "deduplication ids are lost, even if one of its peers returns. The queues remain.{}",
        shard.id.value, queues, advice.empty() ? "" : " " + advice + ".");
  }
  return fmt::format(
      "Shard {} has parts of {}, and continues from the replica on peer {}. Whatever only its other "
      "replicas have is lost, even if their peers return: acknowledged messages may be missing, and "
      "deleted ones may come back. Its receipts become stale.",
      shard.id.value, queues, survivor.value);
}

}  // namespace

Result<ShardRecoverySummary> QueueService::recover_shard(std::uint32_t shard,
                                                         const ShardRecoveryOptions& options) {
  if (options.give_up && options.survivor != 0)
    return Error(errc::invalid_argument, "`give_up` and `survivor` exclude each other");
  const auto status = detail::query(*state_, node::ReadCluster{}, state_->call_timeout());
  if (!status) return status.error();
  if (status->cluster.peers.empty())
    return Error(errc::not_supported, "this node is not part of a cluster; restore a backup instead");
  if (status->cluster.serving == PeerId()) return errc::no_quorum;
  const port::ShardsView shards = status->shards.value_or(port::ShardsView());
  const auto view = std::ranges::find(shards.shards, ShardId(shard), &port::ShardView::id);
  if (view == shards.shards.end())
    return Error(errc::invalid_argument, fmt::format("the cluster has no spread shard {}", shard));
  const auto origin = choose_survivor(*view, status->cluster, options);
  if (!origin) return origin.error();
  if (!options.dry_run) {
    const engine::ChangeShards change{.verb = engine::ShardVerb::recover,
                                      .shard = view->id,
                                      .version = view->version,
                                      .replica = origin->id,
                                      .peer = origin->peer};
    if (auto stored = detail::execute(*state_, change); !stored) return std::move(stored).error();
  }
  return ShardRecoverySummary{
      .survivor = origin->peer.value, .queues = view->queues, .warning = loss_text(*view, origin->peer)};
}

}  // namespace peerq
