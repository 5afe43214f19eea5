#pragma once
// The target directory of a backup or restore, and the manifest of a finished backup.
//
//   <directory>/COPYING         created first; while it exists, the directory cannot be opened or restored
//   <directory>/log/data.mdb    as in a data directory
//   <directory>/log/journal     since format 5; only the frames that log/data.mdb does not cover
//   <directory>/state/data.mdb
//   <directory>/shards/<shard>-<replica>/   the same three files for each spread shard
//   <directory>/UPGRADE         empty; missing in the backups of 0.5.0 and earlier (upgrade_file.hpp)
//   <directory>/BACKUP          the manifest; renamed from COPYING once the backup is complete
//
// BACKUP is text, with decimal numbers and checksums of 16 hex digits. X(seed, bytes) is XXH3-64.
//
//   peerq backup 3                    its version; 2 without replicas, and 1 without a journal either
//   format 5                          as in FORMAT
//   made_ms 1797523200000             the wall clock at the start
//   log 1048576 0123456789abcdef      size and checksum of log/data.mdb
//   state 8388608 0123456789abcdef    the same for state/data.mdb
//   journal 65536 0123456789abcdef    the same for log/journal
//   replica 4 7 SIZE SUM SIZE SUM SIZE SUM    shard and replica, and the same for their three files
//   sum 0123456789abcdef              X(0x706565727162616b, the lines before)
//
// A file's checksum is chained over blocks of 1 MiB as X(sum, block), starting from 0. Free pages are zeros
// or holes. Both meta pages describe the same commit under adjacent transaction ids, so the copy passes as a
// cleanly closed file. The journal's frames keep their offsets, and the rest of it is zeros.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/port/replica_stores.hpp"

namespace peerq::storage {

inline constexpr const char* copying_file = "COPYING";
inline constexpr const char* backup_file = "BACKUP";

/// A file's size and the checksum of its contents (copy_file.hpp).
struct CopiedFile {
  std::uint64_t bytes = 0;
  std::uint64_t checksum = 0;

  friend bool operator==(const CopiedFile&, const CopiedFile&) = default;
};

/// The files of one spread shard, as a replica of it had them.
struct CopiedReplica {
  port::ReplicaName name;
  CopiedFile log = {};
  CopiedFile state = {};
  CopiedFile journal = {};
};

/// The contents of the BACKUP file.
struct BackupManifest {
  /// The format of the data files, as in the FORMAT file of a data directory.
  std::uint32_t format = 0;
  /// When the backup started, in milliseconds since the Unix epoch.
  std::int64_t made_ms = 0;
  CopiedFile log;
  CopiedFile state;
  /// None before format 5.
  std::optional<CopiedFile> journal = {};
  /// One for each spread shard.
  std::vector<CopiedReplica> replicas = {};

  std::vector<port::ReplicaName> replica_names() const;
  /// The size of all files, and of the root's alone.
  std::uint64_t bytes() const noexcept;
  std::uint64_t root_bytes() const noexcept {
    return log.bytes + state.bytes + journal.value_or(CopiedFile()).bytes;
  }
  /// The text of the BACKUP file, which ends with a checksum of the other lines.
  std::string text() const;
  /// Reads and verifies the manifest in `directory`.
  /// **Errors** data_dir_unsupported: not a backup, incomplete, or written by a newer version; corrupt.
  static Result<BackupManifest> read(const std::string& directory);
};

/// Durably creates the folders of a replica in a `CopyTarget`, and returns its path.
Result<std::string> make_replica_folders(const std::string& directory, port::ReplicaName name);

/// A directory that receives a copy. Unless the copy was finished, the destructor removes what was created.
/// **Thread** one at a time.
class CopyTarget {
 public:
  /// Durably creates the directory, its folders and the COPYING marker.
  /// **Errors** invalid_argument: the path exists and is not an empty directory; data_dir_unsupported;
  /// storage_full.
  static Result<CopyTarget> make(const std::string& path);

  CopyTarget(CopyTarget&& other) noexcept;
  CopyTarget& operator=(CopyTarget&&) = delete;
  ~CopyTarget();

  const std::string& path() const noexcept { return path_; }

  /// Turns the directory into a backup. The data files must be synced already. **Durable** on return.
  Result<void> finish_backup(const BackupManifest& manifest);
  /// Removes the marker from a complete directory, so that it can be opened. **Durable** on return.
  Result<void> finish_restore();

 private:
  CopyTarget(std::string path, bool made) : path_(std::move(path)), made_(made) {}
  void remove() const noexcept;

  /// Empty once the copy is finished or this object was moved from.
  std::string path_;
  /// Whether `make` created the directory itself, so that `remove` must delete it too.
  bool made_;
};

}  // namespace peerq::storage
