#pragma once
// Answers the queries that read the tables of a shard of queues.

#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// Sets the query's result. Payloads that are not in memory remain to be fetched. **Thread** the shard's
/// strand.
Error answer_from_tables(const ShardRunner& shard, QueryRequest& request);

}  // namespace peerq::node
