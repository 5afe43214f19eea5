#pragma once
// The layout of a data directory, and the checks that decide whether it can be used.
//
//   <directory>/FORMAT         "peerq 5\n"; written last, it marks the directory as complete
//   <directory>/LOCK           locked while the directory is open; contains the holder's process id
//   <directory>/SOCKET         where the holder of the lock serves other processes, if it does
//   <directory>/BACKUP         in place of FORMAT in a backup, which must be restored (backup_directory.hpp)
//   <directory>/COPYING        a backup or restore is in progress or was interrupted
//   <directory>/log/data.mdb   log/lock.mdb      the log environment
//   <directory>/log/journal                      the write-ahead journal in front of it
//   <directory>/log/journal.end                  where the journal ends; may be missing
//   <directory>/state/data.mdb state/lock.mdb    the state environment
//
// Nothing is written until the directory has passed the checks, and a newer format is refused before anything
// else is read. A crash during creation leaves no FORMAT. If the log already holds the directory's identity,
// the next open completes the directory; otherwise it replaces the contents, which may have at most 1 MiB.
//
// An upgrade reserves its space, requires all tables of the old format, and creates the new ones in one
// commit. It then creates and syncs an empty journal, stores the journal's mark in one commit of the log, and
// rewrites FORMAT. Only then is the journal used. After a crash, the missing steps are repeated.
// **Source** docs/contributing/storage.md, data directory.

#include <cstdint>
#include <string>

#include "adapters/storage/directory_lock.hpp"
#include "adapters/storage/log/log_record.hpp"
#include "adapters/storage/store_format.hpp"
#include "peerq/base/result.hpp"
#include "peerq/port/file_system.hpp"

namespace peerq::storage {

/// The result of DataDirectory::inspect.
struct DirectoryStatus {
  /// The number in FORMAT; 0 if there is none.
  std::uint32_t format = 0;
  bool complete() const noexcept { return format != 0; }
  /// The free space of the file system, and its size or 0 if that is unknown.
  std::uint64_t free_bytes = 0;
  std::uint64_t disk_size = 0;
  bool is_on_fuse = false;
};

/// A data directory's paths and files. **Thread** one at a time.
class DataDirectory {
 public:
  explicit DataDirectory(std::string path) : path_(std::move(path)) {}

  /// The number in FORMAT; 0 if there is none.
  /// **Errors** data_dir_unsupported, limit_exceeded: the file cannot be read.
  Result<std::uint32_t> format() const;

  /// As `format`, but the data files decide if FORMAT is lost. It is 0 for a backup or an unfinished copy.
  Result<std::uint32_t> format_of_data() const;

  /// Checks that the path can hold a data directory. Writes nothing.
  /// **Errors** data_dir_unsupported, storage_full; the detail says what to do.
  Result<DirectoryStatus> inspect(port::FileSystem& file_system,
                                  std::uint32_t newest_format = newest_directory_format) const;

  /// Creates the directory and any missing ancestors. The ancestors are durable on return.
  Result<void> make() const;

  /// Creates the folders of the two environments.
  Result<void> make_folders() const;

  /// Whether the journal has had a commit since the last clean close. That happens only in a complete
  /// directory, so such a one is never new, whichever files it has lost.
  bool has_journal_frames() const;

  /// Whether the data files are too large to be the remains of an interrupted creation.
  bool holds_data() const;

  /// Removes the LMDB files that an interrupted creation left in the folders.
  Result<void> remove_partial_files() const;

  /// Syncs the files and folders after creation or an upgrade, then writes FORMAT. A restored directory keeps
  /// the format of its backup and is upgraded at its next open.
  /// **Durable** on return.
  Result<void> complete(std::uint32_t format = directory_format) const;

  /// Rewrites the FORMAT of a complete directory, unless it has a higher number. **Durable** on return.
  Result<void> raise_format(std::uint32_t format) const;

  /// Creates LMDB's lock files and allocates their blocks. LMDB writes them through a memory map, which would
  /// kill the process on a full disk. It releases a part of RESERVE if they need that. Never call this while
  /// they are in use: closing a file releases the process's locks on it.
  /// **Errors** corrupt: a folder is missing; data_dir_unsupported, storage_full, limit_exceeded.
  Result<void> allocate_lock_files() const;

  const std::string& path() const noexcept { return path_; }
  std::string log_folder() const { return path_ + "/log"; }
  std::string state_folder() const { return path_ + "/state"; }
  /// The combined size of the two data files and the journal.
  std::uint64_t data_bytes() const;

 private:
  std::string path_;
};

/// Whether an open would find a data directory at the path, and not create one. It may have lost its FORMAT.
/// An unreadable FORMAT counts as one: opening it reports why.
bool is_data_directory(const std::string& path);

/// Whether the directory also has its FORMAT. A replica of a spread shard takes part only with it.
bool is_complete_directory(const std::string& path);

}  // namespace peerq::storage
