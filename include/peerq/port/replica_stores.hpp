#pragma once
// The stores of a node's replicas of spread shards. Each replica has a store of its own, of which it uses
// only the data shard. Implementations: folders of the data directory (lib/adapters/storage) and simulated
// disks.
#include "peerq/base/header_begin.ipp"

#include <compare>
#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "peerq/port/store.hpp"

namespace peerq::port {

/// The id of a replica as a member of its shard's Raft group. `Consensus`, the log and the protocol have the
/// type `PeerId` for a member of any group.
constexpr PeerId member_id(ReplicaId replica) noexcept { return PeerId(replica.value); }
constexpr ReplicaId replica_id(PeerId member) noexcept { return ReplicaId(member.value); }

struct ReplicaName {
  ShardId shard;
  ReplicaId replica;

  friend constexpr auto operator<=>(const ReplicaName&, const ReplicaName&) = default;
};

/// Where a shard of a closed store ends.
struct StoredShardEnd {
  ShardLogState log;
  /// The last entry of the checkpoint, and its time stamps.
  LogIndex applied;
  Stamps stamps;
  /// An upper bound of the message numbers in the checkpoint.
  std::uint64_t greatest_number = 0;
};

/// Returns the entries with which a replica begins a new epoch.
using EpochWrites = std::function<Result<std::vector<LogWrite>>(const StoredShardEnd&, Log&)>;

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
  /// Makes the store of `name` from that of the closed replica `origin`, which ceases to exist, or from an
  /// empty one if that is 0. It gets `options.identity` and the entries of `begin`. It can be repeated after
  /// a crash, and does nothing once `name` has been opened. **Errors** those of `open(origin)` and `begin`.
  // NOLINTNEXTLINE(performance-unnecessary-value-param): implementations change the options, as in `open`
  virtual Result<void> inherit(ReplicaName /*name*/, ReplicaId /*origin*/, StoreOptions /*options*/,
                               const EpochWrites& /*begin*/) {
    return errc::not_supported;
  }
  /// Deletes a store that is not open.
  virtual Result<void> remove(ReplicaName name) = 0;
  virtual Result<std::vector<ReplicaName>> list() = 0;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
