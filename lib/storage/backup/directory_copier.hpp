#pragma once
// Backs up an open data directory: both files as they are at one moment, held by a reader of LMDB, which
// nobody who writes waits for. **Source** docs/decisions.md, D48.

#include <memory>

#include "peerq/port/store_copy.hpp"
#include "storage/disk/disk_space.hpp"
#include "storage/lmdb/lmdb_environment.hpp"

namespace peerq::storage {

/// Of a node of this process. `space`: null when nobody here knows the directory's limits; the disk's count
/// then.
std::shared_ptr<port::StoreCopier> make_directory_copier(std::shared_ptr<LmdbEnvironment> log,
                                                         std::shared_ptr<LmdbEnvironment> state,
                                                         std::shared_ptr<DiskSpace> space);

/// Of a directory that no node of this process has open: a closed one, which is locked meanwhile, or one that
/// another process runs, beside which LMDB lets others read.
/// **Errors** data_dir_unsupported: it is none; data_dir_locked: a node of this process has it; corrupt.
Result<std::shared_ptr<port::StoreCopier>> make_external_copier(const std::string& directory);

}  // namespace peerq::storage
