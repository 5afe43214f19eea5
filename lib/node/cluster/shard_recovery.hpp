#pragma once
// The recovery of a spread shard that has lost its majority.
//
// A recovery is an `engine::ChangeShards` command with the verb `recover`. It normally names one surviving
// replica, whose data is kept. In the shard map, the command replaces all replicas of the shard by a single
// replica with a new id, and records the survivor as the shard's *origin*.
//
// The command is admitted only if the shard may lack a reachable majority. While a replica is moving, the
// catalog cannot tell which of several Raft configurations the shard has. It is then enough that one of those
// configurations lacks a majority.
//
// After the command is applied:
// - The survivor's peer stops the old replica, and reuses its store for the new one. `ReplicaStores::inherit`
//   gives the store the new id, and a Raft configuration with that id as the only member. It also begins a
//   new epoch (`engine::NewEpoch`), so earlier receipts become stale. If the command names no survivor, the
//   shard's data is given up, and the new replica starts from an empty store.
// - The catalog's leader sends the configuration of each queue to the shard again, because the survivor may
//   lack some queues. Until then, the shard answers `no_quorum` for a queue that it lacks.
// - The planner (lib/node/placement) adds further replicas.
// - The peers of the former replicas delete them, because they are no longer in the shard map. Any Raft
//   messages from those replicas are dropped (I19).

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

/// Checks a recovery command on the catalog's leader, and logs a warning about it. If the shard's data is
/// given up, also chooses the peer for the new, empty replica.
/// **Errors** invalid_argument, in_use, not_supported. **Thread** the catalog's strand.
Error admit_recovery(ShardRunner& catalog, const ClusterMembers& members, engine::ChangeShards& change);

}  // namespace peerq::node
