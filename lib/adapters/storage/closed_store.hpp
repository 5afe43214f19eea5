#pragma once
// Opens a directory on which no node is running: verifies its files, empties the journal and opens the LMDB
// log for writing.

#include <memory>
#include <optional>
#include <string>

#include "adapters/storage/disk/disk_space.hpp"
#include "adapters/storage/inspect/inspected_store.hpp"
#include "adapters/storage/log/lmdb_log.hpp"

namespace peerq::storage {

struct ClosedStore {
  /// The result of the inspection; it has an identity and no corruption.
  InspectedStore found;
  /// Its memory map has space for a few more entries.
  std::unique_ptr<LmdbLog> log;
};

struct ClosedStoreOptions {
  std::string directory;
  /// The name of the directory in error messages.
  std::string name;
  /// Reports progress; an error from it cancels the verification.
  port::Look look = {};
  /// Kept alive until the log is closed; used for the directory lock.
  std::shared_ptr<void> keep_alive = {};
  /// The result of a full inspection, if the files have not changed since. It is then not repeated.
  std::optional<InspectedStore> verified = {};
};

/// `space` must outlive the log.
/// **Errors** corrupt: a file is corrupt or the identity is missing; data_dir_unsupported: a file cannot be
/// read; storage_full; node_failed; those of `inspect_store`.
Result<ClosedStore> open_closed_store(ClosedStoreOptions options, DiskSpace& space);

}  // namespace peerq::storage
