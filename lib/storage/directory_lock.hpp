#pragma once
// The exclusive lock on a data directory.
//
// The lock itself is an `flock` on the file LOCK. Read locks on bytes of the same file tell other processes
// how the holder shares the directory, and whether a node is waiting for it. They are independent of the
// `flock`, can be tested without being taken, and end with their process.

#include <cstdint>
#include <memory>
#include <string>

#include "os/close_on_fork.hpp"
#include "peerq/base/result.hpp"
#include "storage/disk/files.hpp"

namespace peerq::storage {

/// Whether the holder of the lock serves other processes. The value is the number of bytes that it locks.
enum class Sharing : std::uint8_t {
  none = 0,
  node = 1,    ///< A `Node` with `NodeOptions::shared`.
  client = 2,  ///< The host of `Client::open`, which leaves when a node claims the directory.
};

/// Any other opener, in this process too, gets data_dir_locked. Forked children do not share the lock, so it
/// ends with the process that took it.
class DirectoryLock {
 public:
  /// **Errors** data_dir_locked, data_dir_unsupported, storage_full, limit_exceeded.
  static Result<std::shared_ptr<DirectoryLock>> take(const std::string& directory,
                                                     Sharing sharing = Sharing::none);
  /// Keeps clients from taking the lock until the result is destroyed. Null if LOCK cannot be opened.
  static std::shared_ptr<void> claim(const std::string& directory);

  /// The process that took the lock last, according to LOCK; 0 = unknown.
  static int last_holder(const std::string& directory);
  /// Also `none` if the lock is free, and for an instant after it was taken.
  static Sharing sharing_of(const std::string& directory);
  static bool is_claimed(const std::string& directory);

  DirectoryLock(const DirectoryLock&) = delete;
  DirectoryLock& operator=(const DirectoryLock&) = delete;
  ~DirectoryLock();

 private:
  /// Opens LOCK without locking it. On failure, `file_` is negative and `errno` has the cause.
  DirectoryLock(const std::string& path, int flags);

  Descriptor file_;
  os::CloseOnFork close_on_fork_;
  /// The process that took the lock. Only it may unlock.
  int process_;
};

}  // namespace peerq::storage
