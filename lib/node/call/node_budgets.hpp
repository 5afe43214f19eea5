#pragma once
// The use of the limits that hold for a whole node: for its root and its replicas of spread shards together
// (docs/internals/sharding.md, shared limits).

#include <atomic>
#include <cstdint>
#include <memory>

#include "call/snapshot_limits.hpp"

namespace peerq::node {

/// A number of bytes to which several components each add their part.
using SharedTotal = std::shared_ptr<std::atomic<std::uint64_t>>;

/// Copies share their state. **Thread** any.
struct NodeBudgets {
  /// Sends that wait for a local shard, or for a spread shard on another peer.
  SharedTotal waiting_bytes = std::make_shared<std::atomic<std::uint64_t>>(0);
  /// Entries that are in a log and not applied.
  SharedTotal unapplied_bytes = std::make_shared<std::atomic<std::uint64_t>>(0);
  std::shared_ptr<SnapshotRate> snapshot_rate = std::make_shared<SnapshotRate>();
};

}  // namespace peerq::node
