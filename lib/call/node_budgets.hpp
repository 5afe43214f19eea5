#pragma once
// Tracks the usage of the limits that apply to a whole node, that is, to its main store and its replicas of
// spread shards together (docs/contributing/sharding.md, "Limits of a node").

#include <atomic>
#include <cstdint>
#include <memory>

#include "call/snapshot_limits.hpp"

namespace peerq::node {

/// A byte count to which several components each add their own usage.
using SharedTotal = std::shared_ptr<std::atomic<std::uint64_t>>;

/// All copies of this struct refer to the same counters. **Thread** any.
struct NodeBudgets {
  /// The bytes of the sends that wait for a local shard, or for a spread shard on another peer.
  SharedTotal waiting_bytes = std::make_shared<std::atomic<std::uint64_t>>(0);
  /// The bytes of the entries that are in a log but not applied yet.
  SharedTotal unapplied_bytes = std::make_shared<std::atomic<std::uint64_t>>(0);
  std::shared_ptr<SnapshotRate> snapshot_rate = std::make_shared<SnapshotRate>();
};

}  // namespace peerq::node
