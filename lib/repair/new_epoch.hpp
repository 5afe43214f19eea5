#pragma once
// Builds the log entries with which a data directory starts a new epoch (S58): after a restore from a backup,
// or after the loss of the other peers.

#include <optional>
#include <vector>

#include "adapters/storage/inspect/inspected_store.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/port/entropy.hpp"
#include "peerq/port/log.hpp"
#include "peerq/port/membership.hpp"
#include "peerq/port/replica_stores.hpp"

namespace peerq::detail {

/// Returns the entries to append to each shard. They advance sequence numbers and queue ids past any that may
/// have been issued, and make earlier receipts stale. `self` becomes the only member; without it the node is
/// standalone. `gather` is from `StoredShards`. Blocks on the disk.
/// **Errors** corrupt; limit_exceeded: the sequence numbers are exhausted.
Result<std::vector<port::LogWrite>> new_epoch_writes(const storage::InspectedStore& found, port::Log& log,
                                                     port::Entropy& entropy,
                                                     const std::optional<port::Server>& self,
                                                     const std::optional<engine::ChangeShards>& gather);

/// The same for a replica of a spread shard, whose server id is the replica's new id.
port::EpochWrites replica_epoch(const port::Server& self, WallTime now);

}  // namespace peerq::detail
