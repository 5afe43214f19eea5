#include "node/placement/planner.hpp"

#include <algorithm>
#include <optional>
#include <string_view>
#include <tuple>
#include <utility>

#include "peerq/engine/catalog/shard_changes.hpp"

namespace peerq::placement {
namespace {

using engine::ReplicaPlace;
using engine::ReplicaStage;
using engine::ShardPlace;
using engine::ShardVerb;
using Step = std::optional<engine::ChangeShards>;

Step step(ShardVerb verb, const ShardPlace& shard, ReplicaId replica = {}, PeerId peer = {}) {
  return engine::ChangeShards{
      .verb = verb, .shard = shard.id, .version = shard.version, .replica = replica, .peer = peer};
}

/// Returns whether to move `weight` from a peer with the load `from` to a peer with the load `to`. If the
/// loads differ by more than `weight`, the move lowers the sum of the squared loads, so balancing must
/// terminate. The factor of 1.5 adds a margin, so that noise in the weights does not move a replica back and
/// forth.
bool is_worth_moving(std::uint64_t weight, std::uint64_t from, std::uint64_t to) {
  return from > to && 2 * (from - to) > 3 * weight;
}

/// The zones of some of a shard's replicas.
struct Zones {
  /// Returns how many of these replicas are in the peer's zone, and so would be lost together with a replica
  /// on that peer.
  std::size_t shared_with(const PlannedPeer& peer) const {
    const auto is_same = [&peer](std::string_view zone) { return engine::is_same_zone(zone, peer.zone); };
    return static_cast<std::size_t>(std::ranges::count_if(names, is_same));
  }

  std::vector<std::string_view> names;
};

class Planner {
 public:
  Planner(const engine::ShardMap& map, std::span<const PlannedPeer> peers,
          const std::map<ShardId, PlannedShard>& reports, Weights weights,
          std::span<const engine::ChangeShards> earlier)
      : map_(map),
        peers_(peers),
        reports_(reports),
        weights_(weights),
        earlier_(earlier),
        factor_(engine::replica_target(map.options, peers.size())) {
    std::uint64_t total = 0;
    for (const auto& [id, report] : reports) total += report.weight;
    for (const ShardPlace& shard : map.shards) {
      const auto report = reports.find(shard.id);
      const std::uint64_t weight =
          report != reports.end() ? report->second.weight : total / std::max<std::size_t>(reports.size(), 1);
      loads_[shard.leader].led += weight;
      for (const ReplicaPlace& replica : shard.replicas) {
        loads_[replica.peer].stored += replica.stays() ? weight : 0;
        loads_[replica.peer].replicas += replica.stays() ? 1U : 0U;
        loads_[replica.peer].joining += replica.stage == ReplicaStage::joining ? 1 : 0;
      }
    }
  }

  Step next() {
    if (peers_.empty()) return {};
    for (const auto rule :
         {&Planner::conclude, &Planner::repair, &Planner::resize, &Planner::spread_over_zones}) {
      if (Step found = first_of(rule)) return found;
    }
    if (Step found = balance()) return found;
    return first_of(&Planner::choose_leader);
  }

 private:
  /// The load of one peer. Moves that are in progress are counted as if they were complete.
  struct Load {
    std::uint64_t stored = 0;
    std::uint64_t led = 0;
    std::size_t replicas = 0;
    std::size_t joining = 0;
  };

  bool may_change(const ShardPlace& shard) const {
    return reports_.contains(shard.id) &&
           !std::ranges::contains(earlier_, shard.id, &engine::ChangeShards::shard);
  }

  Step first_of(Step (Planner::*rule)(const ShardPlace&)) {
    for (const ShardPlace& shard : map_.shards) {
      if (Step found = may_change(shard) ? (this->*rule)(shard) : Step()) return found;
    }
    return {};
  }

  const PlannedPeer* peer(PeerId id) const {
    const auto found = std::ranges::find(peers_, id, &PlannedPeer::id);
    return found != peers_.end() ? &*found : nullptr;
  }
  bool is_live(const ReplicaPlace& replica) const {
    const PlannedPeer* const own = peer(replica.peer);
    return !replica.is_lost && own != nullptr && own->presence == Presence::reachable;
  }
  /// Returns whether the replica is marked as lost and does not answer its leader. If a marked replica does
  /// answer, its files are back, and its peer is about to remove the mark. Replacing that replica would be
  /// harmful: the new replica could be placed on the same peer, which would then stop the old one, although
  /// the shard may need the old one's vote.
  bool is_still_lost(const ReplicaPlace& replica) const {
    const auto reaches = [&](const auto& report) { return report.second.reachable.contains(replica.id); };
    return replica.is_lost && std::ranges::none_of(reports_, reaches);
  }
  /// Returns whether the replica has yet to receive its data, and its peer has no disk space for the data. A
  /// replica counts as waiting for its data if it is in the stage `joining` or is a learner. The stage alone
  /// would miss a joining replica that was told to leave and then to stay (`ShardVerb::keep`), because that
  /// replica does not return to `joining`.
  bool lacks_space(const ReplicaPlace& replica) const {
    const auto awaits = [&](const auto& report) { return report.second.learners.contains(replica.id); };
    return is_live(replica) && peer(replica.peer)->lacks_space &&
           (replica.stage == ReplicaStage::joining || std::ranges::any_of(reports_, awaits));
  }
  static bool takes_replicas(const PlannedPeer& one) {
    return one.presence == Presence::reachable && !one.is_unfit && !one.lacks_space;
  }
  /// Returns whether the replica must leave the shard, regardless of which peers could take its place.
  bool is_given_up(const ReplicaPlace& replica) const {
    const PlannedPeer* const own = peer(replica.peer);
    const Presence limit = replica.stage == ReplicaStage::joining ? Presence::absent : Presence::gone;
    return is_still_lost(replica) || own == nullptr || own->presence >= limit || lacks_space(replica);
  }
  /// Returns whether the replica must leave only because a newly joined peer can take it over from an
  /// unreachable peer (`Presence::replaceable`).
  bool is_taken_over(const ShardPlace& shard, const ReplicaPlace& replica) const {
    const auto is_successor = [&shard](const PlannedPeer& one) {
      return one.is_new && takes_replicas(one) && shard.on(one.id) == nullptr;
    };
    return !is_given_up(replica) && peer(replica.peer)->presence == Presence::replaceable &&
           std::ranges::any_of(peers_, is_successor);
  }
  bool must_go(const ShardPlace& shard, const ReplicaPlace& replica) const {
    return replica.stays() && (is_given_up(replica) || is_taken_over(shard, replica));
  }
  bool is_steady(const ShardPlace& shard) const {
    return !shard.is_moving() &&
           std::ranges::all_of(shard.replicas, [this](const auto& one) { return is_live(one); });
  }
  static std::size_t staying(const ShardPlace& shard) {
    return static_cast<std::size_t>(std::ranges::count_if(shard.replicas, &ReplicaPlace::stays));
  }

  /// Returns the zones of the replicas that will remain in the shard, leaving out `except`.
  Zones zones_of(const ShardPlace& shard, const ReplicaPlace* except) const {
    Zones zones;
    for (const ReplicaPlace& replica : shard.replicas) {
      if (&replica != except && replica.stays() && !must_go(shard, replica))
        zones.names.push_back(peer(replica.peer)->zone);
    }
    return zones;
  }

  /// Returns the peer that should get a replica in place of `source`, or null if no peer can. It prefers the
  /// zones that have the fewest of the shard's other replicas, and within those the least loaded peer. It
  /// chooses a drained peer only if there is no other.
  const PlannedPeer* target_for(const ShardPlace& shard, const ReplicaPlace* source) {
    const PlannedPeer* best = nullptr;
    const bool needs_new_peer = source != nullptr && is_taken_over(shard, *source);
    const Zones others = zones_of(shard, source);
    const auto rank = [&](const PlannedPeer& one) {
      return std::tuple(one.is_drained, others.shared_with(one), loads_[one.id].stored);
    };
    for (const PlannedPeer& one : peers_) {
      const ReplicaPlace* const occupant = shard.on(one.id);
      const bool is_free = occupant == nullptr || (occupant == source && source->is_lost);
      if (is_free && takes_replicas(one) && (one.is_new || !needs_new_peer) &&
          (best == nullptr || rank(one) < rank(*best)))
        best = &one;
    }
    return best;
  }
  /// Returns the step that moves `source` to `target`, or adds a replica there if `source` is null. If the
  /// target is already receiving too many replicas, returns no step, so the move waits. Choosing the next
  /// best peer instead would cause a second move later.
  Step move(const ShardPlace& shard, const ReplicaPlace* source, const PlannedPeer* target) {
    if (target == nullptr || loads_[target->id].joining >= moves_per_peer_max) return {};
    return step(ShardVerb::move, shard, source != nullptr ? source->id : ReplicaId(), target->id);
  }

  Step conclude(const ShardPlace& shard) {
    const PlannedShard& report = reports_.at(shard.id);
    if (shard.is_moving() && report.reconciled_version == shard.version)
      return step(ShardVerb::finish, shard);
    return report.is_disposable && shard.queues == 0 ? step(ShardVerb::retire, shard) : Step();
  }

  /// Returns how many replicas must remain for this one to be dropped. A peer that is leaving does not wait
  /// for the return of those that are gone, because it may have to stop before that.
  std::size_t factor_without(const ReplicaPlace& replica) const {
    if (peer(replica.peer) != nullptr) return factor_;
    const auto gone = std::ranges::count(peers_, Presence::gone, &PlannedPeer::presence);
    const std::size_t present = peers_.size() - static_cast<std::size_t>(gone);
    return present != 0 ? engine::replica_target(map_.options, present) : factor_;
  }

  /// Returns the step that replaces or removes a bad replica (see `must_go`). The step does not wait for
  /// another move in the shard to finish, because the bad replica can block that move: an unreachable learner
  /// is never promoted, and an unreachable voter can hold up the move's membership changes (R20).
  Step repair(const ShardPlace& shard) {
    const auto bad =
        std::ranges::find_if(shard.replicas, [&](const auto& one) { return must_go(shard, one); });
    if (bad == shard.replicas.end()) return {};
    for (const ReplicaPlace& replica : shard.replicas) {
      if (!replica.stays() && is_live(replica) && !lacks_space(replica) && shard.on(replica.peer) == &replica)
        return step(ShardVerb::keep, shard, replica.id);
    }
    const auto doomed =
        std::ranges::count_if(shard.replicas, [&](const auto& one) { return must_go(shard, one); });
    const std::size_t remaining = staying(shard) - static_cast<std::size_t>(doomed);
    if (remaining < factor_without(*bad)) {
      if (const PlannedPeer* const target = target_for(shard, &*bad)) return move(shard, &*bad, target);
      if (staying(shard) <= factor_ && !shard.is_moving()) return {};
      // No peer can take the place of `bad`. If `bad` is live, it is a new replica that only lacks disk
      // space, and the intact replica that it replaces may be leaving. Keep `bad` then, or the shard would
      // lose both.
      const auto leaves_intact = [](const ReplicaPlace& one) { return !one.stays() && !one.is_lost; };
      if (is_live(*bad) && std::ranges::any_of(shard.replicas, leaves_intact)) return {};
    }
    const auto live = std::ranges::count_if(shard.replicas,
                                            [this](const auto& one) { return one.stays() && is_live(one); });
    const bool keeps_majority = 2 * static_cast<std::size_t>(live) > remaining;
    return keeps_majority ? step(ShardVerb::move, shard, bad->id) : Step();
  }

  Step resize(const ShardPlace& shard) {
    if (!is_steady(shard) || shard.replicas.size() == factor_) return {};
    if (shard.replicas.size() < factor_) return move(shard, nullptr, target_for(shard, nullptr));
    const auto burden = [&](const ReplicaPlace& one) {
      const PlannedPeer& own = *peer(one.peer);
      return std::tuple(zones_of(shard, &one).shared_with(own), own.is_drained, loads_[one.peer].stored);
    };
    return step(ShardVerb::move, shard, std::ranges::max_element(shard.replicas, {}, burden)->id);
  }

  /// Moves a replica to a zone that has fewer of the shard's other replicas than its current zone. `balance`
  /// cannot undo such a move, because it never moves a replica to a zone that has more of the shard's other
  /// replicas.
  Step spread_over_zones(const ShardPlace& shard) {
    if (!is_steady(shard) || shard.replicas.size() != factor_) return {};
    const auto burden = [&](const ReplicaPlace& one) {
      return std::tuple(zones_of(shard, &one).shared_with(*peer(one.peer)), loads_[one.peer].stored,
                        one.peer != shard.leader);
    };
    const ReplicaPlace& source = *std::ranges::max_element(shard.replicas, {}, burden);
    const PlannedPeer* const target = target_for(shard, &source);
    if (target == nullptr || target->is_drained) return {};
    const Zones others = zones_of(shard, &source);
    return others.shared_with(*target) < others.shared_with(*peer(source.peer)) ? move(shard, &source, target)
                                                                                : Step();
  }

  /// Returns the peer to which `source` should move to balance the load, or null if it should stay.
  const PlannedPeer* lighter_peer(const ShardPlace& shard, const ReplicaPlace& source) {
    const PlannedPeer* const target = target_for(shard, &source);
    if (target == nullptr || target->is_drained) return nullptr;
    const Load& from = loads_[source.peer];
    const Load& to = loads_[target->id];
    if (!is_worth_moving(reports_.at(shard.id).weight, from.stored, to.stored)) return nullptr;
    if (weights_ == Weights::uncertain && from.replicas < to.replicas + 2) return nullptr;
    const Zones others = zones_of(shard, &source);
    return others.shared_with(*target) <= others.shared_with(*peer(source.peer)) ? target : nullptr;
  }

  /// Returns the move whose source and target peers differ most in load. Among equal moves it prefers to move
  /// a follower, because a change of leader pauses the shard.
  Step balance() {
    Step best;
    std::pair<std::uint64_t, bool> best_rank;
    for (const ShardPlace& shard : map_.shards) {
      if (!may_change(shard) || !is_steady(shard) || shard.replicas.size() != factor_) continue;
      for (const ReplicaPlace& source : shard.replicas) {
        const PlannedPeer* const target = lighter_peer(shard, source);
        if (target == nullptr) continue;
        const std::pair rank(loads_[source.peer].stored - loads_[target->id].stored,
                             source.peer != shard.leader);
        if (rank <= best_rank) continue;
        best_rank = rank;
        best = move(shard, &source, target);
      }
    }
    return best;
  }

  /// Returns the step that changes the shard's preferred leader, if it must or should change. A peer stays
  /// the preferred leader while it is briefly unreachable, so it takes its shards back when it returns.
  Step choose_leader(const ShardPlace& shard) {
    const auto can_lead = [this](const ReplicaPlace& one) {
      return one.stage == ReplicaStage::member && is_live(one) && !peer(one.peer)->is_drained &&
             !peer(one.peer)->is_unfit;
    };
    const ReplicaPlace* best = nullptr;
    for (const ReplicaPlace& replica : shard.replicas) {
      if (can_lead(replica) && (best == nullptr || loads_[replica.peer].led < loads_[best->peer].led))
        best = &replica;
    }
    if (best == nullptr || best->peer == shard.leader || shard.is_moving()) return {};
    const ReplicaPlace* const current = shard.on(shard.leader);
    const bool must_change =
        current == nullptr || must_go(shard, *current) || peer(current->peer)->is_drained;
    const bool is_better =
        is_worth_moving(reports_.at(shard.id).weight, loads_[shard.leader].led, loads_[best->peer].led);
    return must_change || is_better ? step(ShardVerb::lead, shard, {}, best->peer) : Step();
  }

  const engine::ShardMap& map_;
  const std::span<const PlannedPeer> peers_;
  const std::map<ShardId, PlannedShard>& reports_;
  const Weights weights_;
  /// The steps that were already planned in this call of `plan`. They have been applied to `map_`.
  const std::span<const engine::ChangeShards> earlier_;
  const std::size_t factor_;
  std::map<PeerId, Load> loads_;
};

}  // namespace

std::vector<engine::ChangeShards> plan(engine::ShardMap map, std::span<const PlannedPeer> peers,
                                       const std::map<ShardId, PlannedShard>& reports, Weights weights) {
  std::vector<engine::ChangeShards> steps;
  while (const Step next = Planner(map, peers, reports, weights, steps).next()) {
    if (engine::apply_change(*next, map) != errc::ok) break;
    steps.push_back(*next);
  }
  return steps;
}

}  // namespace peerq::placement
