#pragma once
// The stores of a node's replicas of spread shards. Each replica has a store of its own, of which it uses
// only the data shard. Implementations: folders of the data directory (lib/storage) and simulated disks.

#include <compare>
#include <memory>
#include <vector>

#include "peerq/port/store.hpp"

namespace peerq::port {

struct ReplicaName {
  ShardId shard;
  ReplicaId replica;

  friend constexpr auto operator<=>(const ReplicaName&, const ReplicaName&) = default;
};

/// A replica's store is created at most once. An empty one under the same name would have forgotten the votes
/// and acknowledgements of the first.
///
/// **Thread** one at a time; every method blocks on the disk.
class ReplicaStores {
 public:
  virtual ~ReplicaStores() = default;
  /// Opens the store, or creates it if it has never existed. `options.directory` is ignored.
  /// **Errors** corrupt: it is damaged or missing; those of opening a data directory.
  virtual Result<std::unique_ptr<Store>> open(ReplicaName name, StoreOptions options) = 0;
  /// Deletes a store that is not open.
  virtual Result<void> remove(ReplicaName name) = 0;
  virtual Result<std::vector<ReplicaName>> list() = 0;
};

}  // namespace peerq::port
