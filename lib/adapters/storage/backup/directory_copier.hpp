#pragma once
// Backs up a data directory while it is in use. An LMDB read transaction pins each data file at a consistent
// point and does not block writers. The journal is copied before the node recycles its frames.
// **Source** docs/contributing/rationale.md, integrity and backups.

#include <memory>

#include "adapters/storage/disk/disk_space.hpp"
#include "adapters/storage/lmdb/lmdb_environment.hpp"
#include "peerq/port/store_copy.hpp"

namespace peerq::storage {

/// A copier for open environments. `space` is null if the directory's limits are unknown to this process; the
/// free space of the disk is used instead.
std::shared_ptr<port::StoreCopier> make_directory_copier(std::shared_ptr<LmdbEnvironment> log,
                                                         std::shared_ptr<LmdbEnvironment> state,
                                                         std::shared_ptr<DiskSpace> space);

struct ExternalCopier {
  std::shared_ptr<port::StoreCopier> copier;
  /// A node of another process has the directory open.
  bool is_in_use = false;
};

/// A copier for a directory that no node of this process has open. A closed directory stays locked while the
/// copier exists; one that another process has open is read as an additional LMDB reader.
///
/// LMDB's lock file must not be opened a second time in one process. Closing any descriptor of a file drops
/// the process's POSIX locks on it, and a backup process would then reinitialize it under the running node.
/// **Errors** data_dir_unsupported: not a data directory; data_dir_locked: a node of this process has it
/// open; corrupt.
Result<ExternalCopier> make_external_copier(const std::string& directory);

}  // namespace peerq::storage
