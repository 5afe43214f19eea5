#pragma once
// Tests whether mapped memory can be read. Touching a page that the disk fails to deliver raises SIGBUS, and
// a library must not install a handler for that.

#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <ctime>

namespace peerq::os {

/// Brings the range into memory, and returns false if a part of it cannot be read. The answer holds until the
/// system evicts the pages.
///
/// A futex wait makes the kernel read one word and report a fault as EFAULT. It returns at once, because the
/// word differs or the timeout is zero. Unlike MADV_POPULATE_READ, this works before Linux 5.14.
inline bool is_readable(const void* start, std::size_t size) noexcept {
  constexpr std::uintptr_t page_size_min = 4096;
  constexpr std::uint32_t unlikely_word = 0x9e3779b9;
  const timespec no_wait{};
  const auto begin = reinterpret_cast<std::uintptr_t>(start);
  for (std::uintptr_t at = begin; at < begin + size; at += page_size_min - at % page_size_min) {
    const std::uintptr_t word = at - at % sizeof(unlikely_word);
    if (::syscall(SYS_futex, word, FUTEX_WAIT_PRIVATE, unlikely_word, &no_wait) != 0 && errno == EFAULT)
      return false;
  }
  return true;
}

}  // namespace peerq::os
