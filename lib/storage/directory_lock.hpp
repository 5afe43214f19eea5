#pragma once
// The exclusive lock on a data directory.

#include <memory>
#include <string>

#include "os/close_on_fork.hpp"
#include "peerq/base/result.hpp"
#include "storage/disk/files.hpp"

namespace peerq::storage {

/// Holds an `flock` on the directory's LOCK file. Any other opener, in this process too, gets
/// data_dir_locked. Forked children do not share the lock, so it ends with the process that took it.
class DirectoryLock {
 public:
  /// **Errors** data_dir_locked, data_dir_unsupported, storage_full, limit_exceeded.
  static Result<std::shared_ptr<DirectoryLock>> take(const std::string& directory);

  /// The process that took the lock last, according to LOCK; 0 = unknown.
  static int last_holder(const std::string& directory);

  DirectoryLock(const DirectoryLock&) = delete;
  DirectoryLock& operator=(const DirectoryLock&) = delete;
  ~DirectoryLock();

 private:
  explicit DirectoryLock(Descriptor file);

  Descriptor file_;
  os::CloseOnFork close_on_fork_;
  /// The process that took the lock. Only it may unlock.
  int process_;
};

}  // namespace peerq::storage
