#pragma once
// The recovery of a spread shard that has lost its majority.
//
// The catalog's step `recover` replaces all replicas of the shard by one with a new id, and records the
// survivor as the shard's *origin*. It is admitted only if the shard may lack a reachable majority, in any
// Raft configuration of a move in progress. Then:
// - The survivor's peer stops the old replica, and `ReplicaStores::inherit` gives its store the new id, a
//   Raft configuration of itself alone and a new epoch. A shard that is given up starts from an empty store.
// - The catalog's leader configures the shard's queues again. Until then, the shard answers `no_quorum` for a
//   queue that it lacks.
// - The planner adds replicas. The former ones have left the map, so their peers delete them, and their
//   messages are dropped (I19).

#include <string>
#include <vector>

#include "cluster/cluster_members.hpp"
#include "shard/shard_runner.hpp"

namespace peerq::node {

/// The names of the queues that have a part on the shard and are not deleted, sorted.
std::vector<std::string> queues_on(const CatalogView& catalog, ShardId shard);

/// The remedy for a shard that stays without a leader, to follow a semicolon.
std::string recovery_advice(ShardId shard);

/// The refusal of a recovery that is not needed.
Error has_majority_error(ShardId shard);

/// At the catalog's leader: checks the step `recover`, chooses the peer for a shard that is given up, and
/// logs the step. **Errors** invalid_argument, in_use, not_supported. **Thread** the catalog's strand.
Error admit_recovery(ShardRunner& catalog, const ClusterMembers& members, engine::ChangeShards& change);

}  // namespace peerq::node
