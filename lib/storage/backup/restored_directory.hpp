#pragma once
// A backup copied into a new directory, which opens when it has an identity of its own.

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "peerq/port/file_system.hpp"
#include "peerq/port/log.hpp"
#include "peerq/port/store.hpp"
#include "peerq/port/store_copy.hpp"
#include "storage/backup/backup_directory.hpp"
#include "storage/closed_store.hpp"

namespace peerq::storage {

/// What was made goes with the object, unless it was finished. **Thread** one at a time; blocks on the disk.
class RestoredDirectory {
 public:
  /// Copies and checks. `file_system` outlives the object.
  /// **Errors** invalid_argument: `to` is not empty; data_dir_unsupported: `from` is no complete backup, or
  /// `to` cannot hold a data directory; corrupt; storage_full; the looker's.
  static Result<std::unique_ptr<RestoredDirectory>> copy(const std::string& from, const std::string& to,
                                                         port::CopyOptions options,
                                                         port::FileSystem& file_system);

  const InspectedStore& found() const noexcept { return store_.found; }
  port::Log& log() noexcept { return *store_.log; }

  /// Gives it an identity, together with the first entries under it; then it is a data directory.
  /// **Errors** storage_full, node_failed. **Durable** on return.
  Result<void> finish(const port::Identity& identity, const std::vector<port::LogWrite>& writes);

 private:
  RestoredDirectory(CopyTarget target, port::FileSystem& file_system)
      : target_(std::move(target)), space_({}, file_system) {}
  Result<void> fill(const std::string& from, const BackupManifest& manifest, port::CopyOptions options);

  CopyTarget target_;
  std::uint32_t format_ = 0;
  DiskSpace space_;
  ClosedStore store_;
};

}  // namespace peerq::storage
