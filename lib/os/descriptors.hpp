#pragma once
// Creating descriptors safely inside a host process.
//
// The headers of this folder may be used by every adapter and transport. They have no source files, because
// the transports are separate libraries.

#include <fcntl.h>
#include <unistd.h>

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

/// Like `open`, but the descriptor is above 2 and is closed on `exec`. A new file gets mode 0600.
inline int open_file(const std::string& path, int flags) noexcept {
  reserve_standard_descriptors();
  return ::open(path.c_str(), flags | O_CLOEXEC, 0600);
}

}  // namespace peerq::os
