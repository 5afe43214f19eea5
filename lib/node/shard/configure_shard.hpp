#pragma once
// A shard's side of the catalog's decisions about queues. **Thread** the shard's strand.

#include <functional>

#include "shard/shard_runner.hpp"

namespace peerq::node {

using OnConfigured = std::function<void(const Error&)>;

/// Proposes the configuration. `applied` runs when the shard has it, and `done` when it has taken full effect
/// or has failed. Either may be empty.
void configure_shard(ShardRunner& shard, const engine::Configure& command,
                     const std::function<void()>& applied, const OnConfigured& done);

/// If the shard has this configuration already, and only its status does not show the queue yet: adds it
/// there without a log entry, runs `done` as `configure_shard` does, and returns true.
bool load_if_configured(ShardRunner& shard, const engine::QueueConfig& queue, const OnConfigured& done);

/// Starts to remove the queues that this peer's copy of the catalog shows to be deleted.
void drop_deleted_queues(ShardRunner& shard);

}  // namespace peerq::node
