#pragma once
// The replicas of spread shards in a data directory.
//
//   <directory>/REPLICAS                    a line "<shard>-<replica>" for each replica ever created here
//   <directory>/shards/<shard>-<replica>/   a data directory of its own
//
// A replica is listed once its directory is complete, and takes part in Raft only after that. A listed
// replica without a directory is therefore known to be lost, and is never created again. Before a directory
// is deleted, it is renamed to NAME.removed, so that a crash leaves nothing that could be opened.
//
// The replicas share no journal, so one corrupt file costs only one of them.

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "adapters/storage/closed_store.hpp"
#include "os/testkit_api.hpp"
#include "peerq/port/replica_stores.hpp"

namespace peerq::storage {

/// Opens or creates the data directory that the options name.
using OpenStore = std::function<Result<std::unique_ptr<port::Store>>(const port::StoreOptions&)>;

/// Touches no file until it is used. The caller must hold the lock of `directory`. Its `open` fails with
/// `cancelled` if the directory has had a newer replica of the shard: the caller's shard map is old.
std::unique_ptr<port::ReplicaStores> make_replica_directories(std::string directory, OpenStore open);

/// A replica that was created once must not be created again. `place` is for the error's text.
/// **Errors** corrupt.
PEERQ_TESTKIT_API Result<void> check_not_lost(bool was_created, bool is_present, const std::string& place);

/// The replica's folder, relative to the data directory.
PEERQ_TESTKIT_API std::string replica_path(port::ReplicaName name);

/// Both lists are sorted.
struct ReplicaListing {
  /// The replicas that were ever created here, including deleted ones.
  std::vector<port::ReplicaName> registered;
  /// The replicas that have a folder.
  std::vector<port::ReplicaName> present;
};

/// Needs no lock and writes nothing.
Result<ReplicaListing> list_replicas(const std::string& directory);

/// Adds complete replicas to REPLICAS. The caller must hold the directory's lock. **Durable** on return.
Result<void> register_replicas(const std::string& directory, const std::vector<port::ReplicaName>& names);

/// Verifies a replica that is not open, unless `options` has the result already, and gives it the identity
/// and the entries in one commit. Returns its size. **Durable** on return.
Result<std::uint64_t> renew_replica(ClosedStoreOptions options, const port::Identity& identity,
                                    const port::EpochWrites& begin);

/// Renames the folder of a replica that is not open. **Durable** on return.
Result<void> rename_replica(const std::string& directory, port::ReplicaName from, port::ReplicaName to);

}  // namespace peerq::storage
