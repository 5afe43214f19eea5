#pragma once
// Decides where the replicas and leaders of the spread shards should be (docs/contributing/sharding.md,
// "Placement"). The planner is a pure function.
//
// Each shard has a *weight*, which measures its traffic and size. Leaders are balanced by the total weight of
// the shards that each peer leads. The planner does not also try to balance the leaders of each queue. Queues
// share shards, so a leadership transfer that balances one queue could unbalance another, and balancing might
// never end.
//
// A shard's leadership moves to another peer only if the two peers' total weights differ by more than 1.5
// times the weight of that shard. Because of this margin, one peer may go on leading two busy shards.

#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/rows/shard_map.hpp"

namespace peerq::placement {

/// Classifies a peer by how long it has been unreachable. The values are in order of increasing time.
enum class Presence : std::uint8_t {
  reachable,
  silent,       ///< The peer gets no new replica. Replicas of its shards are moved only for repairs.
  absent,       ///< Moves of replicas to the peer are abandoned.
  replaceable,  ///< Peers that have newly joined take over the peer's replicas.
  gone,         ///< Any other peer may take over the peer's replicas.
};

/// A peer that should store replicas. The planner moves replicas away from any peer that is not listed.
struct PlannedPeer {
  PeerId id;
  Presence presence = Presence::reachable;
  /// Whether the peer is drained. A drained peer gives up its leaderships but keeps its replicas. It gets a
  /// new replica only if no other peer can take it.
  bool is_drained = false;
  /// Whether the peer has a problem such as a full disk, is not a full member yet, or is in a zone that is
  /// not known (R40). Such a peer gets no new replica or leadership.
  bool is_unfit = false;
  /// Whether a replica recently did not fit on the peer's disk. The peer then gets no new replica, and moves
  /// to it are abandoned.
  bool lacks_space = false;
  /// The peer's zone. A peer with an empty zone shares its zone with no other peer.
  std::string zone = {};
  /// Whether the peer has just joined the cluster and has not become ready yet (cluster/takeover.hpp).
  bool is_new = false;
};

/// What the leader of a shard has reported about that shard. There is no report if the shard has no leader,
/// or if the leader does not reach a majority. The planner then leaves the shard unchanged.
struct PlannedShard {
  /// The load that one replica puts on its peer, relative to the other shards. It is greater than 0.
  std::uint64_t weight = 1;
  /// The version of the shard's row in the shard map, if the shard's Raft configuration matches that row.
  /// Otherwise it is 0.
  std::uint64_t reconciled_version = 0;
  /// Whether the shard has been unused for long enough to be retired. A shard is unused while it stores no
  /// queue and none of its messages is in transfer.
  bool is_disposable = false;
  /// The replicas that the leader hears from, including its own.
  std::set<ReplicaId> reachable = {};
  /// The replicas that do not vote, because they have not caught up yet.
  std::set<ReplicaId> learners = {};
};

/// Says whether the planner can rely on the measured weights of the shards.
enum class Weights : std::uint8_t {
  settled,
  /// A restart or a change of leaders may have distorted the weights. A replica is then moved for balance
  /// only if the counts of replicas agree with the weights: its present peer must have at least two more
  /// replicas than the peer that would get it.
  uncertain
};

/// A peer receives at most this many replicas at once.
inline constexpr std::size_t moves_per_peer_max = 2;

/// Returns the steps (changes of the shard map) to take now. `engine::apply_change` accepts all of them.
///
/// There is at most one step for each shard. A step names the version that the shard had when the step was
/// planned, and the catalog refuses the step at any other version. That check would not be enough for two
/// steps on one shard: suppose that they name the versions 5 and 6, and an unrelated change raises the
/// version to 6 first. The catalog would refuse the first step, but accept the second, which depends on the
/// first.
std::vector<engine::ChangeShards> plan(engine::ShardMap map, std::span<const PlannedPeer> peers,
                                       const std::map<ShardId, PlannedShard>& reports,
                                       Weights weights = Weights::settled);

}  // namespace peerq::placement
