#pragma once
// Measures the memory of the process, and returns memory to the system.

#include <fcntl.h>
#include <malloc.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <charconv>
#include <cstdint>
#include <optional>

#include "os/descriptors.hpp"

namespace peerq::os {

/// The resident memory of this process, without mapped files and shared memory; empty without /proc.
inline std::optional<std::uint64_t> anonymous_bytes() noexcept {
  reserve_standard_descriptors();
  // Not `open_file`, whose path would be allocated.
  const int file = ::open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
  if (file < 0) return std::nullopt;
  std::array<char, 128> buffer{};
  const ssize_t size = ::read(file, buffer.data(), buffer.size());
  ::close(file);
  const char* next = buffer.data();
  const char* const end = next + std::max<ssize_t>(size, 0);
  std::array<std::uint64_t, 3> pages{};  // mapped, resident, and resident but not anonymous
  for (std::uint64_t& count : pages) {
    next = std::from_chars(next, end, count).ptr;
    if (next == end) return std::nullopt;
    ++next;
  }
  const auto page_size = static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE));
  return (pages[1] - pages[2]) * page_size;
}

/// The anonymous memory that the last `release_free_memory` left, or 0. All nodes of a process share the
/// heap.
inline std::atomic<std::uint64_t>& bytes_after_release() noexcept {
  static std::atomic<std::uint64_t> bytes{0};
  return bytes;
}

/// glibc keeps freed memory that lies below a block in use, which after a backlog is most of the heap. This
/// gives such pages back, for the whole process. It takes milliseconds, and changes no live memory.
inline void release_free_memory() noexcept {
#ifdef __GLIBC__
  ::malloc_trim(0);
  if (const auto left = anonymous_bytes()) bytes_after_release() = *left;
#endif
}

/// Short-lived allocations touch the released pages again, so even an idle process slowly grows back. This
/// repeats an earlier release once it has grown by 2 MiB and by a sixteenth.
inline void release_regrown_memory() noexcept {
  constexpr std::uint64_t growth_min = std::uint64_t{2} << 20;
  const std::uint64_t left = bytes_after_release();
  if (left == 0) return;
  const auto now = anonymous_bytes();
  if (now && *now >= left + std::max(growth_min, left / 16)) release_free_memory();
}

}  // namespace peerq::os
