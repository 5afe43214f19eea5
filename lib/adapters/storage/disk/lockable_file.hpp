#pragma once
// A file or folder that is opened for the sake of its locks.

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "adapters/storage/disk/files.hpp"
#include "os/close_on_fork.hpp"
#include "os/descriptors.hpp"

namespace peerq::storage {

/// The device and the inode.
using FileIdentity = std::pair<dev_t, ino_t>;

/// None if the path cannot be read.
inline std::optional<FileIdentity> file_identity(const std::string& path) noexcept {
  struct stat status{};
  if (::stat(path.c_str(), &status) != 0) return std::nullopt;
  return FileIdentity(status.st_dev, status.st_ino);
}

/// The locks belong to this object, so they also exclude other objects of the same process. They end with it,
/// and forked children do not keep them. If the file could not be opened, it sets and finds no locks.
class LockableFile {
 public:
  LockableFile(const std::string& path, int flags)
      : close_on_fork_(os::CloseOnFork::of_new([&] { return os::open_file(path, flags); })),
        open_error_(close_on_fork_.descriptor() < 0 ? errno : 0) {
    file_ = Descriptor(close_on_fork_.descriptor());
  }
  LockableFile(const LockableFile&) = delete;
  LockableFile& operator=(const LockableFile&) = delete;
  ~LockableFile() {
    // Closing is not enough while a new child still shares the open file. That child must not unlock it.
    if (process_ == ::getpid() && open_error_ == 0) unlock();
  }

  int descriptor() const noexcept { return file_.number(); }
  /// The `errno` of the open, or 0.
  int open_error() const noexcept { return open_error_; }
  std::optional<FileIdentity> identity() const noexcept {
    struct stat status{};
    if (::fstat(descriptor(), &status) != 0) return std::nullopt;
    return FileIdentity(status.st_dev, status.st_ino);
  }

  /// Takes an `flock` without waiting. Returns 0 or the `errno`.
  int lock_file(int mode) const noexcept { return ::flock(descriptor(), mode | LOCK_NB) == 0 ? 0 : errno; }

  /// Locks a range, which is independent of the `flock`. Returns whether that has succeeded.
  bool lock_bytes(short type, off_t start, off_t length = 1, int command = F_OFD_SETLK) const noexcept {
    struct flock range = range_of(type, start, length);
    return ::fcntl(descriptor(), command, &range) == 0;
  }

  /// One of the locks that others hold on this byte.
  std::optional<struct flock> other_lock(off_t byte) const noexcept {
    struct flock range = range_of(F_WRLCK, byte, 1);
    // A system without the first command still shows the locks of other processes.
    const bool is_known =
        ::fcntl(descriptor(), F_OFD_GETLK, &range) == 0 || ::fcntl(descriptor(), F_GETLK, &range) == 0;
    if (!is_known || range.l_type == F_UNLCK) return std::nullopt;
    return range;
  }

  /// Releases the locks of both kinds.
  void unlock() const noexcept {
    lock_file(LOCK_UN);
    lock_bytes(F_UNLCK, 0, 0);
  }

 private:
  /// A length of 0 means all bytes.
  static struct flock range_of(short type, off_t start, off_t length) noexcept {
    struct flock range{};
    range.l_type = type;
    range.l_whence = SEEK_SET;
    range.l_start = start;
    range.l_len = length;
    return range;
  }

  Descriptor file_;
  const os::CloseOnFork close_on_fork_;
  const int open_error_;
  const pid_t process_ = ::getpid();
};

/// Until the result is destroyed, systemd-tmpfiles removes nothing below the folder: it skips those that have
/// an `flock`. Returns null if the folder cannot be locked.
inline std::unique_ptr<LockableFile> protect_from_cleaners(const std::string& folder) {
  auto locked = std::make_unique<LockableFile>(folder, O_RDONLY | O_DIRECTORY);
  if (locked->lock_file(LOCK_SH) != 0) return nullptr;
  return locked;
}

}  // namespace peerq::storage
