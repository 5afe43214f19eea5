#pragma once
// Creating descriptors safely inside a host process.
//
// The headers of this folder may be used by every adapter and transport. They have no source files, because
// the transports are separate libraries.

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <climits>
#include <string>

namespace peerq::os {

/// Opens a descriptor that only occupies its number. Reading or writing it fails with EBADF and `exec` closes
/// it, so it behaves like a closed descriptor. Returns -1 on failure.
inline int open_placeholder() noexcept {
  const int descriptor = ::open("/dev/null", O_PATH | O_CLOEXEC);
  return descriptor >= 0 ? descriptor : ::open("/", O_PATH | O_CLOEXEC);  // a chroot may lack /dev
}

/// Fills those of the descriptors 0, 1 and 2 that are closed with placeholders, which are never closed.
///
/// Call this before anything that creates a descriptor. Otherwise a data file or a socket can become the
/// host's stderr and receive its log lines. Moving the descriptor afterwards would be too late for a write by
/// another thread, and is impossible for the descriptors that LMDB and Asio keep.
inline void reserve_standard_descriptors() noexcept {
  for (int standard = STDIN_FILENO; standard <= STDERR_FILENO; ++standard) {
    if (::fcntl(standard, F_GETFD) >= 0) continue;
    // Not dup2: another thread may have taken the number in the meantime.
    const int placeholder = open_placeholder();
    if (placeholder > STDERR_FILENO) ::close(placeholder);
  }
}

/// If this process is root and the path lies in another user's directory, returns that user. Otherwise 0.
inline uid_t foreign_owner_of_parent(const std::string& path) noexcept {
  std::array<char, PATH_MAX> parent_path{};
  const std::size_t slash = path.rfind('/');
  if (::geteuid() != 0 || slash >= parent_path.size()) return 0;
  path.copy(parent_path.data(), slash + 1);
  struct stat parent{};
  if (::stat(parent_path.data(), &parent) != 0) return 0;
  return parent.st_uid;
}

/// If root has made this file or directory in another user's directory, gives it to that user, whose service
/// could not open it otherwise. It never follows a link, which that user could have put there.
inline void give_to_owner_of_parent(const std::string& path) noexcept {
  std::array<char, PATH_MAX> parent_path{};
  const std::size_t slash = path.rfind('/');
  if (::geteuid() != 0 || slash >= parent_path.size()) return;
  path.copy(parent_path.data(), slash + 1);
  const int parent = ::open(parent_path.data(), O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (parent < 0) return;
  struct stat owner{};
  const bool is_foreign = ::fstat(parent, &owner) == 0 && owner.st_uid != 0;
  const int file = is_foreign ? ::openat(parent, &path[slash + 1], O_PATH | O_NOFOLLOW | O_CLOEXEC) : -1;
  struct stat status{};
  if (file >= 0 && ::fstat(file, &status) == 0 && status.st_uid == 0 &&
      (S_ISDIR(status.st_mode) ||
       ((S_ISREG(status.st_mode) || S_ISSOCK(status.st_mode)) && status.st_nlink == 1))) {
    [[maybe_unused]] const int failed = ::fchownat(file, "", owner.st_uid, owner.st_gid, AT_EMPTY_PATH);
  }
  if (file >= 0) ::close(file);
  ::close(parent);
}

/// Like `open`, but the descriptor is above 2 and is closed on `exec`. A new file gets mode 0600, and the
/// owner of its directory. Root does not write through a link in another user's directory.
inline int open_file(const std::string& path, int flags) noexcept {
  reserve_standard_descriptors();
  if ((flags & O_ACCMODE) != O_RDONLY && foreign_owner_of_parent(path) != 0) flags |= O_NOFOLLOW;
  const int descriptor = ::open(path.c_str(), flags | O_CLOEXEC, 0600);
  if (descriptor >= 0 && (flags & O_CREAT) != 0) give_to_owner_of_parent(path);
  return descriptor;
}

}  // namespace peerq::os
