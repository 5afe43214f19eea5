#pragma once
// Recovers the shards of a store from their logs when the store opens.

#include <span>

#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// The runners of a store's shards, in the order of the shard ids.
using Runners = std::span<ShardRunner* const>;

/// Recovers each shard. A shard that is not replicated applies the log entries that follow its last
/// checkpoint. A replicated shard does not apply its entries yet, because a leader must first confirm that
/// they are committed. Blocks on the disk.
/// **Errors** corrupt, version_mismatch, node_failed, storage_full.
Result<void> recover_shards(Runners shards);

}  // namespace peerq::node
