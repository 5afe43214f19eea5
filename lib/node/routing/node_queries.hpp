#pragma once
// The questions about a whole peer or cluster, with the spread shards added to the root's answer.

#include "routing/router.hpp"

namespace peerq::routing {

/// For `Question::cluster`: asks the leader of each shard. One that does not answer soon is shown without a
/// leader.
void answer_cluster(Router& router, const RequestPointer& query);

/// For `Question::usage`: adds up this peer's stores.
void answer_usage(Router& router, const RequestPointer& query);

}  // namespace peerq::routing
