#pragma once
// The recovery of a spread shard that has lost its majority.
//
// A recovery is an `engine::ChangeShards` command with the step `recover`. This step replaces all replicas of
// the shard by a single replica with a new id, and records the surviving replica as the shard's *origin*. The
// step is admitted only if the shard may lack a reachable majority. (A shard passes through several Raft
// configurations while a replica moves, and it is enough that one of them lacks a majority.) After the step:
// - The survivor's peer stops the old replica. `ReplicaStores::inherit` gives the replica's store the new id,
//   a Raft configuration with that id as the only member, and a new epoch. If the command names no survivor,
//   the shard's data is given up, and the new replica starts from an empty store.
// - The catalog's leader configures the shard's queues again. Until then, the shard answers `no_quorum` for a
//   queue that it lacks.
// - The planner adds replicas. The former replicas have left the shard map, so their peers delete them, and
//   any Raft messages from them are dropped (I19).

#include <string>
#include <vector>

#include "node/cluster/cluster_members.hpp"
#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// Returns the sorted names of the queues that have a part on the shard and are not deleted.
std::vector<std::string> queues_on(const CatalogView& catalog, ShardId shard);

/// Returns the remedy for a shard that stays without a leader, worded to follow a semicolon in a message.
std::string recovery_advice(ShardId shard);

/// Returns the error that refuses a recovery because the shard still has a majority.
Error has_majority_error(ShardId shard);

/// Checks the step `recover` on the catalog's leader, and logs a warning about it. If the shard's data is
/// given up, also chooses the peer for the new, empty replica.
/// **Errors** invalid_argument, in_use, not_supported. **Thread** the catalog's strand.
Error admit_recovery(ShardRunner& catalog, const ClusterMembers& members, engine::ChangeShards& change);

}  // namespace peerq::node
