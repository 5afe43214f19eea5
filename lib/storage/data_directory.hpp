#pragma once
// The data directory: whether it can be used at all, its lock, and its files.
//
//   <directory>/FORMAT         "peerq 3\n", written last: the directory is complete
//   <directory>/LOCK           locked while open; holds the holder's process id
//   <directory>/BACKUP         instead of FORMAT: not to be opened, but restored (backup_directory.hpp)
//   <directory>/COPYING        a backup or a restore is under way, or was cut short
//   <directory>/log/data.mdb   log/lock.mdb      the log environment
//   <directory>/state/data.mdb state/lock.mdb    the state environment
//
// Nothing is written before the directory was found usable. A crash during creation leaves no FORMAT: the
// next open begins anew, unless the log already says who the directory is. **Source** docs/formats.md, log
// directory.

#include <cstdint>
#include <string>

#include "peerq/base/result.hpp"
#include "peerq/port/file_system.hpp"
#include "storage/directory_lock.hpp"
#include "storage/log/log_record.hpp"

namespace peerq::storage {

/// What was found at the path.
struct DirectoryStatus {
  /// FORMAT is there, with this number; 0 = no.
  std::uint32_t format = 0;
  bool complete() const noexcept { return format != 0; }
  /// Bytes that the file system still has.
  std::uint64_t free_bytes = 0;
  bool is_on_fuse = false;
};

/// A data directory's paths and files. **Thread** one at a time.
class DataDirectory {
 public:
  explicit DataDirectory(std::string path) : path_(std::move(path)) {}

  /// The number in FORMAT; 0 = none. **Errors** data_dir_unsupported, limit_exceeded: it cannot be read.
  Result<std::uint32_t> format() const;

  /// Looks, writes nothing. **Errors** data_dir_unsupported, storage_full; the detail says what to do.
  Result<DirectoryStatus> inspect(port::FileSystem& file_system) const;

  /// Makes the directory and those above it, durably.
  Result<void> make() const;

  /// Makes the folders of the environments.
  Result<void> make_folders() const;

  /// Whether the environments hold too much to be the rest of a creation that was cut short.
  bool holds_data() const;

  /// Removes what a creation that was cut short has left in the folders.
  Result<void> remove_partial_files() const;

  /// Syncs files and folders once after creation or an upgrade, then writes FORMAT. **Durable** on return.
  /// A restored one has the format of its backup, and is brought up at its next open.
  Result<void> complete(std::uint32_t format = directory_format) const;

  /// Writes FORMAT alone, for a directory that is complete. **Errors** storage_full, data_dir_unsupported.
  /// **Durable** on return.
  Result<void> write_format(std::uint32_t format) const;

  /// Makes LMDB's lock files and allocates their blocks: their pages are written through a memory map, which
  /// on a full disk would end the process. Never while they are in use: to close a file gives up the
  /// process's locks on it.
  Result<void> allocate_lock_files() const;

  const std::string& path() const noexcept { return path_; }
  std::string log_folder() const { return path_ + "/log"; }
  std::string state_folder() const { return path_ + "/state"; }
  /// Sizes of both data files.
  std::uint64_t data_bytes() const;

 private:
  std::string path_;
};

}  // namespace peerq::storage
