#pragma once
// Keeps a node from truncating a data file that an inspection has mapped without being an LMDB reader.
// Touching a map beyond the end of its file would kill the inspecting process.

#include <sys/file.h>

#include <cerrno>
#include <cstdint>

namespace peerq::storage {

/// An `flock` on a data file. It works between processes, and between two opens in one process.
class TruncationLock {
 public:
  /// `read` waits for a truncation in progress. `truncate` does not wait.
  enum class Mode : std::uint8_t { read, truncate };

  /// The descriptor must outlive the lock.
  TruncationLock(int descriptor, Mode mode) noexcept : descriptor_(descriptor) {
    do {
      is_held_ = ::flock(descriptor, mode == Mode::read ? LOCK_SH : LOCK_EX | LOCK_NB) == 0;
    } while (!is_held_ && errno == EINTR);
  }
  TruncationLock(const TruncationLock&) = delete;
  TruncationLock& operator=(const TruncationLock&) = delete;
  ~TruncationLock() {
    if (is_held_) ::flock(descriptor_, LOCK_UN);
  }

  bool is_held() const noexcept { return is_held_; }

 private:
  int descriptor_;
  bool is_held_ = false;
};

}  // namespace peerq::storage
