#pragma once
// A directory that is being filled with a copy, and what a finished backup says of itself.
// **Source** docs/formats.md, backup.
//
//   <directory>/COPYING         made first; whatever has it is no backup and no data directory
//   <directory>/log/data.mdb    as in a data directory
//   <directory>/state/data.mdb
//   <directory>/BACKUP          was COPYING: the backup is complete

#include <array>
#include <cstdint>
#include <string>

#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"

namespace peerq::storage {

inline constexpr const char* copying_file = "COPYING";
inline constexpr const char* backup_file = "BACKUP";

/// A file's size and the checksum of its contents (copy_file.hpp).
struct CopiedFile {
  std::uint64_t bytes = 0;
  std::uint64_t checksum = 0;

  friend bool operator==(const CopiedFile&, const CopiedFile&) = default;
};

/// What BACKUP says.
struct BackupManifest {
  /// Of the files, as FORMAT has it in a data directory.
  std::uint32_t format = 0;
  /// When it was begun.
  std::int64_t made_ms = 0;
  CopiedFile log;
  CopiedFile state;

  std::string text() const;
  /// **Errors** data_dir_unsupported: it is no backup, not a finished one, or of a newer version; corrupt.
  static Result<BackupManifest> read(const std::string& directory);
};

/// A directory that is being filled. What was made goes when it is not finished. **Thread** one at a time.
class CopyTarget {
 public:
  /// Makes the directory, its folders and COPYING, durably.
  /// **Errors** invalid_argument: there is something in it; data_dir_unsupported; storage_full.
  static Result<CopyTarget> make(const std::string& path);

  CopyTarget(CopyTarget&& other) noexcept;
  CopyTarget& operator=(CopyTarget&&) = delete;
  ~CopyTarget();

  const std::string& path() const noexcept { return path_; }

  /// The files are synced: from now on it is a backup. **Durable** on return.
  Result<void> finish_backup(const BackupManifest& manifest);
  /// The directory is complete: from now on it may be opened. **Durable** on return.
  Result<void> finish_restore();

 private:
  CopyTarget(std::string path, bool made) : path_(std::move(path)), made_(made) {}
  void remove() const noexcept;

  std::string path_;
  /// The directory itself was not there.
  bool made_;
};

}  // namespace peerq::storage
