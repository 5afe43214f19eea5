#pragma once
// The questions about a whole peer or cluster, with the spread shards added to the root's answer.

#include "node/replica_set.hpp"
#include "routing/shard_routes.hpp"

namespace peerq::spread {

/// For `Question::cluster`: asks the leader of each shard. One that does not answer soon is shown without a
/// leader.
void answer_cluster(ShardRoutes& routes, const RequestPointer& query);

/// For `Question::usage`: adds up this peer's stores.
void answer_usage(ShardRoutes& routes, const ReplicaSet& replicas, const RequestPointer& query);

}  // namespace peerq::spread
