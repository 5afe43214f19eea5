#pragma once
// Returning the blocks of LMDB's free pages to the file system.

#include <cstdint>
#include <memory>

#include "adapters/storage/disk/disk_space.hpp"
#include "adapters/storage/lmdb/lmdb_environment.hpp"

namespace peerq::storage {

/// The id of the oldest commit that a reader in any process holds, or `last` if that is older.
std::uint64_t oldest_commit_in_use(const LmdbEnvironment& environment, std::uint64_t last);

/// Punches holes at the pages that LMDB's next transaction may overwrite: those that no reader in any process
/// and neither meta page refers to. Waits for a write transaction in progress, so the caller must not have
/// one.
/// **Errors** not_supported: the file system cannot punch holes; node_failed.
Result<void> punch_free_pages(LmdbEnvironment& environment);

/// Registers `environment` with `space` as `file`, with a callback that punches its free pages.
void attach_environment(DiskSpace& space, DataFile file, const std::shared_ptr<LmdbEnvironment>& environment);

}  // namespace peerq::storage
