#pragma once
// Decides where the replicas and leaders of the spread shards should be
// (docs/internals/sharding.md, placement). It is a pure function.
//
// Leaders are balanced by the weight of their shards, not per queue. Queues share shards, so a transfer that
// evens out one queue can skew another, while a single measure guarantees that balancing ends. A leader moves
// only if two peers differ by more than 1.5 times the shard's weight, so two busy shards can stay with one
// leader.

#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/rows/shard_map.hpp"

namespace peerq::placement {

/// How long a peer has been unreachable.
enum class Presence : std::uint8_t {
  reachable,
  silent,       ///< It gets no new replica, and its shards make no move that can wait.
  absent,       ///< A move to it is given up.
  replaceable,  ///< New peers take over its replicas.
  gone,         ///< Its replicas are replaced.
};

/// A peer that is to store replicas. Those of any other peer are moved.
struct PlannedPeer {
  PeerId id;
  Presence presence = Presence::reachable;
  /// It gives up its leaderships and keeps its replicas. It gets a new one only if no other peer can.
  bool is_drained = false;
  /// It has a problem, such as a full disk, is not a full member yet, or its zone is not known (R40). It gets
  /// nothing new.
  bool is_unfit = false;
  /// A replica has recently not fit on its disk. It gets no new one, and moves to it are given up.
  bool lacks_space = false;
  /// Empty if it shares its zone with no other peer.
  std::string zone = {};
  /// It has joined and has not been ready yet (cluster/takeover.hpp).
  bool is_new = false;
};

/// What the leader of a shard has reported. A shard without a report has no leader, and is left alone.
struct PlannedShard {
  /// What one replica costs its peer, relative to the other shards; above 0.
  std::uint64_t weight = 1;
  /// The version of the shard's row that its Raft configuration matches; 0 = none.
  std::uint64_t reconciled_version = 0;
  /// It has long had no queue and nothing in transfer.
  bool is_disposable = false;
  /// The replicas that the leader hears from, including its own.
  std::set<ReplicaId> reachable = {};
  /// The replicas that do not vote, because they have not caught up yet.
  std::set<ReplicaId> learners = {};
};

/// How far the weights of the shards can be relied on.
enum class Weights : std::uint8_t {
  settled,
  /// A restart or a change of leaders may have distorted them. A replica is moved for balance only if the
  /// numbers of replicas call for that too.
  uncertain
};

/// A peer receives at most this many replicas at once.
inline constexpr std::size_t moves_per_peer_max = 2;

/// The steps to take now, which `engine::apply_change` accepts. There is at most one for each shard: if the
/// catalog refused the first of two because the shard has changed, the second would name its new version by
/// accident.
std::vector<engine::ChangeShards> plan(engine::ShardMap map, std::span<const PlannedPeer> peers,
                                       const std::map<ShardId, PlannedShard>& reports,
                                       Weights weights = Weights::settled);

}  // namespace peerq::placement
