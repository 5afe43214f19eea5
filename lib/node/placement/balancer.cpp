#include "node/placement/balancer.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "call/tasks.hpp"
#include "node/cluster/cluster_members.hpp"
#include "node/cluster/peer_health.hpp"
#include "node/cluster/shard_recovery.hpp"
#include "node/cluster/takeover.hpp"
#include "node/routing/node_queries.hpp"
#include "peerq/engine/catalog/shard_changes.hpp"

namespace peerq::placement {
namespace {

constexpr auto round_pause = std::chrono::seconds(1);
constexpr auto round_timeout = std::chrono::seconds(10);
/// The number of rounds over which a shard's load is averaged.
constexpr double load_rounds = 60;
/// A shard's weight is `weight_unit` * (1 + load / mean load + bytes / mean bytes), with the means taken over
/// all shards. The mean load counts as at least `mean_load_min`, and the mean size as at least
/// `mean_bytes_min`, so that small differences between nearly idle or empty shards cause no moves.
constexpr double weight_unit = 1'000;
constexpr double mean_load_min = 200;
constexpr double mean_bytes_min = 256 << 20;

Presence presence_after(std::chrono::nanoseconds silence) {
  if (silence >= gone_after) return Presence::gone;
  if (silence >= node::takeover_after) return Presence::replaceable;
  return silence >= absent_after ? Presence::absent : Presence::silent;
}

/// Returns the log message for a step, or an empty string if the step is not worth logging.
std::string describe(const engine::ChangeShards& step, const engine::ShardPlace& shard) {
  if (step.verb == engine::ShardVerb::retire) return "retiring it, because it has no queues";
  if (step.verb != engine::ShardVerb::move) return {};
  const engine::ReplicaPlace* const source = shard.find(step.replica);
  if (source == nullptr) return fmt::format("adding a replica on peer {}", step.peer.value);
  if (step.peer == PeerId()) return fmt::format("removing its replica from peer {}", source->peer.value);
  return fmt::format("moving a replica from peer {} to peer {}", source->peer.value, step.peer.value);
}

/// Returns whether the shard's leader reaches a majority of the voters. A leader that has lost its majority
/// still sends reports until it steps down. The planner must ignore these reports. Otherwise it could replace
/// a failed replica, whose vote would then be gone for good. If that replica is kept, a restart of its peer
/// may still restore the majority.
bool reaches_majority(const port::ShardView& shard) {
  const auto answers = [](const port::ReplicaView& replica) {
    return replica.votes && replica.reachability == port::Reachability::reachable;
  };
  return 2 * std::ranges::count_if(shard.replicas, answers) >
         std::ranges::count_if(shard.replicas, &port::ReplicaView::votes);
}

/// Returns the replicas that answer their leader but take no part in Raft, for example during a rebuild.
std::set<ReplicaId> stopped_replicas_in(const std::vector<port::ShardView>& shards) {
  std::set<ReplicaId> stopped;
  for (const port::ShardView& shard : shards) {
    for (const port::ReplicaView& replica : shard.replicas) {
      if (replica.problem == port::PeerProblem::shard_stopped ||
          replica.problem == port::PeerProblem::old_copy ||
          replica.problem == port::PeerProblem::version_too_old)
        stopped.insert(replica.place.id);
    }
  }
  return stopped;
}

}  // namespace

/// Schedules the next round if there is anything to plan. On a single node, the only task is to retire shards
/// that have no queues.
void Balancer::poll() {
  const auto map = router_->catalog()->shards;
  const bool has_work = is_clustered_ ? !map->shards.empty()
                                      : std::ranges::contains(map->shards, 0U, &engine::ShardPlace::queues);
  if (!has_work) return forget();
  if (!std::exchange(is_active_, true))
    executor_->set_timer(this, router_->now() + round_pause,
                         node::while_alive(*this, &Balancer::begin_round));
}

void Balancer::begin_round() {
  if (is_clustered_ && !root_.serves_queues()) {
    forget();
    return end_round();
  }
  const auto query = node::make_query(node::ReadCluster{});
  query->deadline = router_->now() + round_timeout;
  query->inline_done = query->is_background = true;
  // The handler holds only a weak pointer to the query, which is enough because the completing thread owns
  // the query. With a strong pointer, the query would own itself, and would leak if the node failed before
  // the query ended.
  query->on_done = [self = shared_from_this(), weak = std::weak_ptr(query)](node::Request&) {
    self->executor_->post(port::Lane::core, [self, query = weak.lock()] {
      if (query->error == errc::ok) self->decide(query->result);
      self->end_round();
    });
  };
  routing::answer_for_peer(*router_, query);
}

/// Runs the planner on the collected status, and submits its steps. If a step is refused or lost, a later
/// round plans it again.
void Balancer::decide(const node::ClusterReport& status) {
  const auto root = root_.board()->get(catalog_shard);
  const auto& catalog = root->catalog;
  const engine::ShardMap& map = *catalog->shards;
  root_.board()->set_stopped_replicas(stopped_replicas_in(status.shards->shards));
  track_full_disks(status);
  const auto peers = planned_peers(status.cluster, *root);
  const auto reports = planned_shards(status.shards->shards);
  for (const engine::ChangeShards& step : plan(map, peers, reports, judge_weights(peers))) {
    const std::string text = describe(step, *map.find(step.shard));
    if (!text.empty())
      root_.environment().observer->log(LogLevel::info, fmt::format("shard {}: {}", step.shard.value, text));
    submit(step);
  }
  if (is_clustered_) recover_unused(status.cluster, *catalog, peers);
}

/// Recovers the shards that have no queues left and have lost their majority for good. Such a shard would
/// block every backup for ever, and cannot confirm the deletion of its former queues. It cannot simply be
/// retired, because it may still hold dead letters that are on their way to other shards.
void Balancer::recover_unused(const port::ClusterView& cluster, const node::CatalogView& catalog,
                              const std::vector<PlannedPeer>& peers) {
  const SteadyTime now = router_->now();
  const auto is_reachable = [&cluster](PeerId id) {
    const port::PeerView* const peer = node::row_of(cluster, id);
    return peer != nullptr && peer->reachability == port::Reachability::reachable;
  };
  const auto may_return = [&](PeerId id) {
    const auto peer = std::ranges::find(peers, id, &PlannedPeer::id);
    return peer != peers.end() ? peer->presence != Presence::gone : is_reachable(id);
  };
  for (auto& [id, history] : history_) {
    const engine::ShardPlace* const shard = catalog.shards->find(id);
    if (shard == nullptr || now - history.led_at < recover_unused_after) continue;
    history.led_at = now;
    if (!engine::may_lack_majority(*shard, may_return) || !node::queues_on(catalog, id).empty()) continue;
    const auto survivors = engine::survivors_of(*shard, is_reachable);
    if (survivors.empty() && !engine::survivors_of(*shard, may_return).empty()) continue;
    const engine::ReplicaPlace origin = survivors.empty() ? engine::ReplicaPlace() : survivors.front();
    submit({.verb = engine::ShardVerb::recover,
            .shard = id,
            .version = shard->version,
            .replica = origin.id,
            .peer = origin.peer});
  }
}

void Balancer::submit(const engine::ChangeShards& step) {
  const auto request = node::make_command(step);
  request->deadline = router_->now() + round_timeout;
  request->is_forwarded = true;  // so that the step is not forwarded to another leader
  router_->send(request);
}

/// Finds the peers on which a joining replica has lacked disk space for too long, and avoids them for a
/// while.
///
/// A joining replica receives a snapshot. If the snapshot does not fit, it is deleted and sent again, so the
/// disk alternates between full and not full. The time in `full_since_` is therefore not reset when the disk
/// has space again, but only when the replica becomes a voter or leaves.
///
/// A full disk is recognised from the replica's status or from its peer's. The peer's status is needed
/// because a replica that could not even be created reports nothing.
void Balancer::track_full_disks(const node::ClusterReport& status) {
  const SteadyTime now = router_->now();
  std::erase_if(avoided_until_, [now](const auto& one) { return one.second <= now; });
  const auto earlier = std::exchange(full_since_, {});
  for (const port::ShardView& shard : status.shards->shards) {
    for (const port::ReplicaView& replica : shard.replicas) {
      const engine::ReplicaPlace& place = replica.place;
      if (!place.stays() || replica.votes) continue;
      if (const auto known = earlier.find(place.id); known != earlier.end()) full_since_.insert(*known);
      const port::PeerView* const peer = node::row_of(status.cluster, place.peer);
      const bool is_full = replica.problem == port::PeerProblem::disk_full ||
                           (peer != nullptr && peer->problem == port::PeerProblem::disk_full);
      if (is_full && now - full_since_.try_emplace(place.id, now).first->second >= full_disk_patience)
        avoided_until_[place.peer] = now + full_disk_backoff;
    }
  }
}

std::vector<PlannedPeer> Balancer::planned_peers(const port::ClusterView& cluster,
                                                 const node::ShardStatus& root) {
  if (!is_clustered_) return {{.id = self_}};
  const node::CatalogView& catalog = *root.catalog;
  const SteadyTime now = router_->now();
  std::vector<PlannedPeer> peers;
  for (const port::PeerView& peer : cluster.peers) {
    const PeerId id = peer.server.id;
    if (id == PeerId() || !node::holds_shards(catalog.members, id)) continue;
    const bool is_reachable = peer.reachability == port::Reachability::reachable;
    SteadyTime& reached_at = reached_at_.try_emplace(id, now).first->second;
    if (is_reachable) reached_at = now;
    peers.push_back({.id = id,
                     .presence = is_reachable ? Presence::reachable : presence_after(now - reached_at),
                     .is_drained = peer.drained,
                     .is_unfit = peer.problem != port::PeerProblem::none ||
                                 peer.stage != port::PeerStage::member ||
                                 !root.peers_with_known_zone.contains(id),
                     .lacks_space = avoided_until_.contains(id),
                     .zone = std::string(engine::zone_of(catalog.members, id)),
                     .is_new = root.takeovers.new_peers.contains(id)});
  }
  // Add the members that are in the catalog but not in the collected status. The planner derives each shard's
  // number of replicas from the number of peers, and would remove replicas if a peer were left out. A member
  // is missing from the status if the status is older than the catalog, or if the member replaces another
  // peer and has not joined yet.
  const auto is_planned = [&peers](PeerId id) { return std::ranges::contains(peers, id, &PlannedPeer::id); };
  for (const engine::MemberInfo& member : catalog.members) {
    const engine::MemberRow& row = member.row;
    const PeerId id = row.peer != PeerId() ? row.peer : row.replaces;
    if (id != PeerId() && (row.votes || row.holds_shards) && !is_planned(id))
      peers.push_back({.id = row.peer, .presence = Presence::silent});
  }
  return peers;
}

std::map<ShardId, PlannedShard> Balancer::planned_shards(const std::vector<port::ShardView>& shards) {
  const SteadyTime now = router_->now();
  std::erase_if(history_, [&](const auto& one) {
    return !std::ranges::contains(shards, one.first, &port::ShardView::id);
  });
  double mean_load = 0;
  double mean_bytes = 0;
  for (const port::ShardView& shard : shards) {
    History& history = history_.try_emplace(shard.id, History{0, now, now}).first->second;
    if (shard.leader != PeerId()) {
      history.rounds = std::min(history.rounds + 1, load_rounds);
      history.load += (static_cast<double>(shard.operations_per_second) - history.load) / history.rounds;
      history.led_at = now;
    }
    if (shard.queues != 0 || shard.has_transfers) history.used_at = now;
    mean_load += history.load / static_cast<double>(shards.size());
    mean_bytes += static_cast<double>(shard.bytes) / static_cast<double>(shards.size());
  }
  std::map<ShardId, PlannedShard> reports;
  for (const port::ShardView& shard : shards) {
    if (shard.leader == PeerId() || !reaches_majority(shard)) continue;
    const History& history = history_[shard.id];
    const double shares = history.load / std::max(mean_load, mean_load_min) +
                          static_cast<double>(shard.bytes) / std::max(mean_bytes, mean_bytes_min);
    reports[shard.id] = {.weight = static_cast<std::uint64_t>(weight_unit * (1 + shares)),
                         .reconciled_version = shard.is_reconciled ? shard.version : 0,
                         .is_disposable = now - history.used_at >= retire_after};
    for (const port::ReplicaView& replica : shard.replicas) {
      if (replica.reachability == port::Reachability::reachable)
        reports[shard.id].reachable.insert(replica.place.id);
      if (!replica.votes) reports[shard.id].learners.insert(replica.place.id);
    }
  }
  return reports;
}

/// Returns whether the measured weights can be trusted. They are uncertain for a while after the set of peers
/// in service has changed: a shard's new leader starts to measure that shard's load from scratch, and a new
/// leader of the catalog does so for all shards.
Weights Balancer::judge_weights(const std::vector<PlannedPeer>& peers) {
  std::vector<PeerId> in_service;
  for (const PlannedPeer& peer : peers) {
    if (peer.presence == Presence::reachable && !peer.is_drained) in_service.push_back(peer.id);
  }
  const SteadyTime now = router_->now();
  if (std::exchange(in_service_, in_service) != in_service) in_service_since_ = now;
  return now - in_service_since_ >= weights_settle_after ? Weights::settled : Weights::uncertain;
}

/// Resets the timers, so that a pause of the balancer makes no peer look dead and no shard idle.
void Balancer::forget() {
  reached_at_.clear();
  full_since_.clear();
  history_.clear();
  in_service_.clear();
  root_.board()->set_stopped_replicas(std::nullopt);
}

void Balancer::end_round() {
  PEERQ_ASSERT(is_active_);
  is_active_ = false;
  poll();
}

}  // namespace peerq::placement
