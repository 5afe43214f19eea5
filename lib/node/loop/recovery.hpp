#pragma once
// Brings the shards of a node that is opening to the end of their logs.

#include <span>

#include "shard/shard_runner.hpp"

namespace peerq::node {

/// In the order of their ids.
using Runners = std::span<ShardRunner* const>;

/// A shard that only this peer has applies what its log holds beyond its tables. A replicated one loads those
/// entries, and applies them once a leader commits them. Blocks on the disk.
/// **Errors** corrupt, version_mismatch, node_failed, storage_full.
Result<void> recover_shards(Runners shards);

}  // namespace peerq::node
