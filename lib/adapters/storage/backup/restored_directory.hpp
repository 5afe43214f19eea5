#pragma once
// Restores a backup into a new directory, which can be opened once it has been given its own identity.
// A restore empties the journal, gives the directory a new cluster id and journal id, appends a `new epoch`
// entry to each shard's log, and keeps COPYING until it has written FORMAT. In the catalog, the floor of that
// entry is the lowest id for new queues.

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "adapters/storage/backup/backup_directory.hpp"
#include "adapters/storage/closed_store.hpp"
#include "peerq/port/file_system.hpp"
#include "peerq/port/log.hpp"
#include "peerq/port/store.hpp"
#include "peerq/port/store_copy.hpp"

namespace peerq::storage {

/// Unless `finish` succeeded, the destructor removes what was created.
/// **Thread** one at a time; blocks on the disk.
class RestoredDirectory {
 public:
  /// Copies the backup, and verifies its files and the contents of the root. `file_system` must outlive the
  /// object.
  /// **Errors** invalid_argument: `to` is not empty; data_dir_unsupported: `from` is not a complete backup,
  /// or `to` cannot hold a data directory; corrupt; storage_full; those of `options.look`.
  static Result<std::unique_ptr<RestoredDirectory>> copy(const std::string& from, const std::string& to,
                                                         port::CopyOptions options,
                                                         port::FileSystem& file_system);

  const BackupManifest& manifest() const noexcept { return manifest_; }
  const InspectedStore& found() const noexcept { return store_.found; }
  port::Log& log() noexcept { return *store_.log; }

  /// Commits the new identity together with its first entries, and turns the copy into a data directory.
  /// **Errors** storage_full, node_failed.
  /// **Durable** on return.
  Result<void> finish(const port::Identity& identity, const std::vector<port::LogWrite>& writes);

 private:
  RestoredDirectory(CopyTarget target, port::FileSystem& file_system)
      : target_(std::move(target)), space_({}, file_system) {}
  Result<void> fill(const std::string& from, const BackupManifest& manifest, port::CopyOptions options);

  CopyTarget target_;
  /// The restored directory keeps its format.
  BackupManifest manifest_;
  DiskSpace space_;
  ClosedStore store_;
};

}  // namespace peerq::storage
