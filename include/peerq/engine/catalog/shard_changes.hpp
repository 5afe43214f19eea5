#pragma once
// The changes of the shard map: shards for a new queue, and the steps that move replicas.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstddef>
#include <span>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "peerq/base/plant.hpp"
#include "peerq/engine/catalog/members.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/rows/shard_map.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::engine {
inline namespace v1 {

/// How many replicas a shard should have if `peers` peers can store one.
constexpr std::size_t replica_target(const ShardOptions& options, std::size_t peers) noexcept {
  return std::max<std::size_t>(std::min<std::size_t>(options.replicas, peers), 1);
}

/// Over how many shards new queues are spread.
constexpr std::size_t shard_target(const ShardOptions& options, std::size_t peers) noexcept {
  const std::size_t shards = options.replicas_per_peer * peers / replica_target(options, peers);
  return std::clamp<std::size_t>(shards, 1, limits::shards_max);
}

/// **Errors** invalid_argument.
inline Error validate(const ShardOptions& options) {
  if (options.replicas != 3 && options.replicas != 5)
    return {errc::invalid_argument,
            "`replicas` is " + std::to_string(options.replicas) + ", but must be 3 or 5"};
  if (options.replicas_per_peer >= 1 && options.replicas_per_peer <= limits::shards_max) return {};
  return out_of_range("`replicas_per_peer`", options.replicas_per_peer, 1, limits::shards_max);
}

struct VoterCount {
  std::size_t total = 0;
  std::size_t available = 0;

  bool has_majority() const noexcept { return available > total / 2; }
};

/// Counts the shard's voters. One is available if it is not lost and `is_up` accepts the id of its peer.
VoterCount count_voters(const ShardPlace& shard, const auto& is_up) {
  VoterCount voters;
  for (const ReplicaPlace& replica : shard.replicas) {
    if (replica.stage == ReplicaStage::joining) continue;
    ++voters.total;
    if (!replica.is_lost && is_up(replica.peer)) ++voters.available;
  }
  return voters;
}

/// Whether a majority of the shard is available however far Raft has got with a move: before it, with both
/// the old and the new replicas as voters, and after it.
bool keeps_majority(const ShardPlace& shard, const auto& is_up) {
  VoterCount both;
  VoterCount after;
  for (const ReplicaPlace& replica : shard.replicas) {
    const std::size_t available = !replica.is_lost && is_up(replica.peer) ? 1 : 0;
    both = {both.total + 1, both.available + available};
    if (replica.stays()) after = {after.total + 1, after.available + available};
  }
  return count_voters(shard, is_up).has_majority() && both.has_majority() && after.has_majority();
}

/// Whether the shard may be recovered. Beside the cases of `keeps_majority`, Raft may have removed an
/// unreachable replica and not promoted its successor (R38).
bool may_lack_majority(const ShardPlace& shard, const auto& is_up) {
  VoterCount unmoved;
  for (const ReplicaPlace& replica : shard.replicas) {
    if (replica.stage != ReplicaStage::member) continue;
    ++unmoved.total;
    if (!replica.is_lost && is_up(replica.peer)) ++unmoved.available;
  }
  return !keeps_majority(shard, is_up) || (unmoved.total != 0 && !unmoved.has_majority());
}

/// The available replicas from which the shard can be recovered. A joining one may have no data yet.
std::vector<ReplicaPlace> survivors_of(const ShardPlace& shard, const auto& is_up) {
  std::vector<ReplicaPlace> survivors;
  for (const ReplicaPlace& replica : shard.replicas) {
    if (replica.stage != ReplicaStage::joining && !replica.is_lost && is_up(replica.peer))
      survivors.push_back(replica);
  }
  return survivors;
}

namespace detail {

/// Places a new shard on reachable peers: in different zones, and on those that have the fewest replicas.
inline void add_shard(ShardMap& map, std::span<const ShardHolder> holders,
                      std::span<const MemberInfo> members) {
  const auto count = [&map](auto has) { return std::ranges::count_if(map.shards, has); };
  std::vector<ShardHolder> chosen;
  const auto by_replicas = [&](const ShardHolder& holder) {
    const auto shares_zone = [&, zone = zone_of(members, holder.peer)](const ShardHolder& other) {
      return is_same_zone(zone, zone_of(members, other.peer));
    };
    return std::tuple(!holder.is_reachable, std::ranges::count_if(chosen, shares_zone),
                      count([&](const auto& one) { return one.on(holder.peer); }));
  };
  const auto by_leaders = [&](const ShardHolder& holder) {
    return std::pair(!holder.is_reachable, count([&](const auto& one) { return one.leader == holder.peer; }));
  };
  // The rotation breaks ties differently each time, so that the same peers do not always share their shards.
  std::vector<ShardHolder> left(holders.begin(), holders.end());
  std::ranges::rotate(left, left.begin() + static_cast<std::ptrdiff_t>(map.shards.size() % left.size()));
  while (chosen.size() < replica_target(map.options, holders.size())) {
    const auto best = std::ranges::min_element(left, {}, by_replicas);
    chosen.push_back(*best);
    left.erase(best);
  }

  ShardPlace shard{.id = ShardId(++map.last_shard.value)};
  shard.leader = std::ranges::min_element(chosen, {}, by_leaders)->peer;
  for (const ShardHolder& holder : chosen)
    shard.replicas.push_back({.id = ReplicaId(++map.last_replica.value), .peer = holder.peer});
  shard.founders = shard.replicas;
  map.shards.push_back(std::move(shard));
}

inline Error impossible_step(const ShardPlace& shard) {
  return {errc::invalid_argument, "this step does not fit shard " + std::to_string(shard.id.value)};
}

inline Error begin_move(const ChangeShards& change, ShardPlace& shard, ReplicaId& last_replica) {
  const auto source = std::ranges::find(shard.replicas, change.replica, &ReplicaPlace::id);
  const bool has_source = source != shard.replicas.end() && source->stays();
  const ReplicaPlace* const occupant = shard.on(change.peer);
  const bool is_free = occupant == nullptr || (occupant->id == change.replica && occupant->is_lost);
  const bool fits = change.peer != PeerId()
                        ? shard.replicas.size() < limits::peers_max
                        : has_source && std::ranges::count_if(shard.replicas, &ReplicaPlace::stays) > 1;
  if (has_source != (change.replica != ReplicaId()) || !is_free || !fits) return impossible_step(shard);
  if (has_source) source->stage = ReplicaStage::leaving;
  if (change.peer != PeerId())
    shard.replicas.push_back({ReplicaId(++last_replica.value), change.peer, ReplicaStage::joining});
  return {};
}

inline void finish_move(ShardPlace& shard) {
  std::erase_if(shard.replicas, [](const ReplicaPlace& replica) { return !replica.stays(); });
  for (ReplicaPlace& replica : shard.replicas) replica.stage = ReplicaStage::member;
  if (shard.on(shard.leader) == nullptr) shard.leader = shard.replicas.front().peer;
}

/// Takes back a move of the replica, or the report of its loss.
inline Error keep_replica(ReplicaId id, ShardPlace& shard) {
  const auto replica = std::ranges::find(shard.replicas, id, &ReplicaPlace::id);
  if (replica == shard.replicas.end() || shard.on(replica->peer) != &*replica) return impossible_step(shard);
  replica->stage = ReplicaStage::member;
  replica->is_lost = false;
  return {};
}

inline Error gather_shards(const ChangeShards& change, ShardMap& map) {
  if (change.replica <= map.last_replica || change.peer == PeerId())
    return {errc::invalid_argument, "gathering the shards needs a peer and new replica ids"};
  map.last_replica = ReplicaId(change.replica.value - 1);
  for (ShardPlace& shard : map.shards) {
    shard.replicas = {{.id = ReplicaId(++map.last_replica.value), .peer = change.peer}};
    shard.founders = shard.replicas;
    shard.leader = change.peer;
    ++shard.version;
  }
  return {};
}

/// The new id keeps the former replicas out: their messages name the old one (I19).
inline Error recover_shard(const ChangeShards& change, ShardPlace& shard, ReplicaId& last_replica) {
  const ReplicaPlace* const own = shard.on(change.peer);
  const bool has_origin = change.replica == ReplicaId() || (own != nullptr && own->id == change.replica);
  if (change.peer == PeerId() || !has_origin) return impossible_step(shard);
  shard.replicas = {{.id = ReplicaId(++last_replica.value), .peer = change.peer}};
  shard.founders = {{change.replica, change.peer, ReplicaStage::leaving}, shard.replicas.front()};
  shard.leader = change.peer;
  return {};
}

/// Whether so many of the shard's voters are lost or on unreachable peers that it cannot have a leader.
inline bool lacks_majority(const ShardPlace& shard, std::span<const ShardHolder> holders) {
  const auto is_reachable = [holders](PeerId peer) {
    const auto holder = std::ranges::find(holders, peer, &ShardHolder::peer);
    return holder == holders.end() || holder->is_reachable;
  };
  return !count_voters(shard, is_reachable).has_majority();
}

}  // namespace detail

/// The holders that are still desired members; all of them if none is.
inline std::vector<ShardHolder> staying_holders(std::span<const ShardHolder> holders,
                                                std::span<const MemberInfo> members) {
  const auto has_left = [members](const ShardHolder& holder) {
    return !members.empty() &&
           std::ranges::none_of(members, [&](const auto& one) { return one.row.peer == holder.peer; });
  };
  std::vector<ShardHolder> staying(holders.begin(), holders.end());
  if (!std::ranges::all_of(staying, has_left)) std::erase_if(staying, has_left);
  return staying;
}

/// Chooses distinct shards for the parts of a new queue: new ones while there are fewer than `shard_target`,
/// and otherwise those with the fewest queues. Shards without a majority are chosen only if there is no
/// other, or in entries of older versions if there are too few. Returns at most `parts`. `holders` must not
/// be empty. `members` gives their zones. `used` has the shards that the queue is on already.
inline std::vector<ShardId> choose_shards(ShardMap& map, std::span<const ShardHolder> holders,
                                          std::size_t parts, std::span<const MemberInfo> members = {},
                                          EntryRules rules = {}, std::span<const ShardId> used = {}) {
  const bool avoids_dead = rules.avoids_dead_shards();
  const auto staying = staying_holders(holders, avoids_dead ? members : std::span<const MemberInfo>());
  const std::size_t target = shard_target(map.options, staying.size());
  parts = std::min(parts, target);
  const auto is_free = [holders](const ShardPlace& shard) {
    return shard.queues == 0 && !detail::lacks_majority(shard, holders);
  };
  const auto empty = static_cast<std::size_t>(std::ranges::count_if(map.shards, is_free));
  for (std::size_t free = empty; free < parts && map.shards.size() < target; ++free)
    detail::add_shard(map, staying, members);
  std::vector<const ShardPlace*> open;
  for (const ShardPlace& shard : std::span(map.shards).first(std::min(target, map.shards.size()))) {
    if (std::ranges::count(used, shard.id) == 0) open.push_back(&shard);
  }
  std::ranges::stable_sort(open, {}, [holders](const ShardPlace* shard) {
    return std::pair(detail::lacks_majority(*shard, holders), shard->queues);
  });
  const auto live = static_cast<std::size_t>(std::ranges::count_if(
      open, [holders](const ShardPlace* shard) { return !detail::lacks_majority(*shard, holders); }));
  if (avoids_dead && (live != 0 || !used.empty())) parts = std::min(parts, live);
  std::vector<ShardId> chosen;
  for (const ShardPlace* shard : std::span(open).first(parts)) chosen.push_back(shard->id);
  if (PEERQ_PLANTED(parts_share_shard) && !chosen.empty()) chosen.back() = chosen.front();
  return chosen;
}

/// Applies the change to `map`, which stays unchanged on an error.
/// **Errors** invalid_argument; in_use: the shard has changed since the step was planned.
inline Error apply_change(const ChangeShards& change, ShardMap& map) {
  if (change.verb == ShardVerb::configure) {
    Error error = validate(change.options);
    if (error.code == errc::ok) map.options = change.options;
    return error;
  }
  if (change.verb == ShardVerb::gather) return detail::gather_shards(change, map);
  ShardPlace* const shard = map.find(change.shard);
  const bool is_current =
      shard != nullptr && (change.verb == ShardVerb::lose || change.version == shard->version);
  if (!is_current || (change.verb == ShardVerb::retire && shard->queues != 0))
    return {errc::in_use, "shard " + std::to_string(change.shard.value) + " has changed meanwhile"};
  Error error;
  switch (change.verb) {
    case ShardVerb::move: error = detail::begin_move(change, *shard, map.last_replica); break;
    case ShardVerb::finish: detail::finish_move(*shard); break;
    case ShardVerb::keep: error = detail::keep_replica(change.replica, *shard); break;
    case ShardVerb::recover: error = detail::recover_shard(change, *shard, map.last_replica); break;
    case ShardVerb::lead:
      if (shard->on(change.peer) == nullptr) return detail::impossible_step(*shard);
      shard->leader = change.peer;
      break;
    case ShardVerb::lose:
      for (ReplicaPlace& replica : shard->replicas)
        replica.is_lost = replica.is_lost || replica.id == change.replica;
      break;
    case ShardVerb::retire:
      std::erase_if(map.shards, [&](const ShardPlace& one) { return one.id == change.shard; });
      return {};
    case ShardVerb::configure:
    case ShardVerb::gather: break;
  }
  if (error.code == errc::ok) ++shard->version;
  return error;
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
