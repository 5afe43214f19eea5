#pragma once
// Creates, updates or deletes a queue in the shard that stores it, after the catalog has decided the change.
// **Thread** the shard's strand.

#include <functional>

#include "node/shard/shard_runner.hpp"

namespace peerq::node {

using OnConfigured = std::function<void(const Error&)>;

/// Proposes the command on the shard. Calls `applied` when the shard has applied the command. Calls `done`
/// when the configuration has taken full effect, including its delivery windows, or has failed. Either
/// callback may be empty.
void configure_shard(ShardRunner& shard, const engine::Configure& command,
                     const std::function<void()>& applied, const OnConfigured& done);

/// Can replace `configure_shard` while a scan is still loading the shard's queues into the shard's status. If
/// the shard's tables already have this configuration, no log entry is needed. The function then adds the
/// queue to the status, calls `done` as `configure_shard` does, and returns true. Otherwise it does nothing
/// and returns false.
bool load_if_configured(ShardRunner& shard, const engine::QueueConfig& queue, const OnConfigured& done);

/// Starts a scan that removes a queue from the shard if this peer's copy of the catalog shows that the queue
/// was deleted.
void drop_deleted_queues(ShardRunner& shard);

}  // namespace peerq::node
