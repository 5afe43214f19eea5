#pragma once
// Answers the queries about a whole peer or cluster, by merging the answers of the main store (the root) and
// of the spread shards.

#include "node/routing/router.hpp"

namespace peerq::routing {

/// Answers a query with the scope `node` that is not for the monitor.
void answer_for_peer(Router& router, const RequestPointer& query);

}  // namespace peerq::routing
