#pragma once
// Answers the queries about a whole peer or cluster, by merging the answers of the main store (the root) and
// of the spread shards.

#include "node/routing/router.hpp"

namespace peerq::routing {

/// Answers `Question::cluster` by querying the leader of each shard. A shard that does not answer soon is
/// shown without a leader.
void answer_cluster(Router& router, const RequestPointer& query);

/// Answers `node::ReadUsage` by adding up the usage of this peer's stores.
void answer_usage(Router& router, const RequestPointer& query);

}  // namespace peerq::routing
