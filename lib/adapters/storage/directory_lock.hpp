#pragma once
// The exclusive lock on a data directory (S89).
//
// The lock has two parts. An `flock` on the file LOCK decides between openers, and is what every release
// takes. A mark on the directory itself keeps them out even if that file is removed or replaced.
//
// A *mark* is a read lock on a byte: others can test it without taking it, and it ends with its process. A
// directory cannot have write locks, so an opener sets its mark first and then looks for those of others. An
// `flock` on the directory would not do, because whoever creates a socket in it takes that. Earlier releases
// look for `Sharing` and claims on LOCK, so those are marked in both places.

#include <sys/types.h>

#include <cstdint>
#include <memory>
#include <mutex>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/disk/lockable_file.hpp"
#include "adapters/storage/disk/path_watch.hpp"
#include "peerq/base/result.hpp"

namespace peerq::storage {

/// Whether the holder of the lock serves other processes. The value is the number of bytes that it locks.
enum class Sharing : std::uint8_t {
  none = 0,
  node = 1,    ///< A `Node` with `NodeOptions::shared`.
  client = 2,  ///< The host of `Client::open`, which leaves when a node claims the directory.
};

/// What the processes of `Client::open` tell each other. The value is the byte that they lock.
enum class HostMark : std::uint8_t {
  candidate = 16,  ///< A client that would take over from a yielding host.
  offer = 18,      ///< The host would hand over to a candidate now.
};

/// Any other opener, in this process too, gets data_dir_locked. Forked children do not share the lock, so it
/// ends with the process that took it. **Thread** any.
class DirectoryLock {
 public:
  /// **Errors** data_dir_locked, data_dir_unsupported, storage_full, limit_exceeded, cancelled.
  static Result<std::shared_ptr<DirectoryLock>> take(const std::string& directory,
                                                     Sharing sharing = Sharing::none,
                                                     const std::stop_token& stop = {});
  /// Keeps nodes out, but not other readers. Needs neither write access nor LOCK. **Errors** as `take`.
  static Result<std::shared_ptr<void>> take_for_reading(const std::string& directory);
  /// Keeps clients from taking the lock until the result is destroyed, if the directory exists.
  static std::shared_ptr<void> claim(const std::string& directory);
  /// Sets the mark until the result is destroyed. Null if the directory cannot be opened.
  static std::shared_ptr<void> mark(const std::string& directory, HostMark mark);

  /// Null unless this process holds the lock. Process ids cannot tell, because each container has its own.
  static std::shared_ptr<DirectoryLock> held_here(const std::string& directory);
  /// The process that took the lock last, according to LOCK; 0 = unknown.
  static int last_holder(const std::string& directory);
  /// What that process has passed to `set_notice`.
  static std::string notice_of(const std::string& directory);
  /// Also `none` if the lock is free, and for an instant after it was taken.
  static Sharing sharing_of(const std::string& directory);
  static bool is_claimed(const std::string& directory);
  static bool has_mark(const std::string& directory, HostMark mark);

  /// The `errno` with which the system has refused the mark on the directory, or 0.
  int mark_error() const noexcept { return mark_error_; }
  /// The path by which the lock was taken.
  const std::string& directory() const noexcept { return directory_; }
  const FilePlace& place() const noexcept { return place_; }
  const std::shared_ptr<PathEvents>& path_events() const noexcept { return path_events_; }
  /// Tells other processes why they cannot connect; empty if they can. It needs no new descriptor.
  void set_notice(std::string_view notice);
  /// Whether LOCK is still the file that was locked.
  bool has_file() const;
  /// Locks the current LOCK, and creates it if it is missing. **Errors** as `take`.
  Result<void> restore_file();

 private:
  /// Opens LOCK and the directory, as far as possible, without locking them.
  DirectoryLock(std::string directory, int flags, Sharing sharing = Sharing::none);

  /// Returns false if the directory is in use.
  Result<bool> try_lock();

  /// Destroyed last, so that the next opener need not wait for that.
  const std::shared_ptr<PathEvents> path_events_ = std::make_shared<PathEvents>();
  const std::string directory_;
  const Sharing sharing_;
  int mark_error_ = 0;
  /// Guards `file_` once the lock is taken.
  mutable std::mutex mutex_;
  std::unique_ptr<LockableFile> file_;
  /// Released before `file_`, so that the next holder of the `flock` finds no mark.
  const LockableFile folder_;
  const FilePlace place_{folder_.descriptor(), directory_};
};

/// The way to a directory whose lock this process holds, for code that opens files in it later. By then the
/// directory may have been renamed, and another one may be at its path (S89).
/// It does not prolong the lock, and without one it stands for the path alone. **Thread** any.
class HeldDirectory {
 public:
  explicit HeldDirectory(std::string path);

  /// **Errors** node_failed: another directory is at the path.
  Result<void> check_not_replaced() const;
  /// Where the directory is now. **Errors** node_failed: it was replaced, or cannot be found.
  Result<std::string> locate() const;
  /// Watches files in the directory, and with them the path of its lock. After a rename, nothing is watched.
  PathWatch watch(std::vector<std::string> files) const;

 private:
  std::string path_;
  std::weak_ptr<const DirectoryLock> lock_;
};

}  // namespace peerq::storage
