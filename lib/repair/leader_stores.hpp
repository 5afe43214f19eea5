#pragma once
// Pins the root and all spread shards at their leaders, and reads them by calls. `node::BackupSource` is the
// other side.

#include <vector>

#include "adapters/storage/backup/backup_writer.hpp"
#include "api/node_state.hpp"

namespace peerq::detail {

/// The stores have everything that was acknowledged before the call, except in `interval` queues whose home
/// is not the root's leader. `service` must outlive them. The root's store is the last, and the others must
/// not be used once it is destroyed.
/// **Errors** of this function and of the stores: in_use: a leader has changed or a shard was retired, and
/// another attempt may succeed; no_quorum, timeout, permission_denied, not_supported, limit_exceeded, closed;
/// those of `port::StoreCopier::pin`.
/// **Thread** blocks.
Result<std::vector<storage::PinnedShard>> pin_at_leaders(NodeState& service);

}  // namespace peerq::detail
