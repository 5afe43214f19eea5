#pragma once
// The recovery of a spread shard that has lost its majority (docs/internals/sharding.md, a lost majority).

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
