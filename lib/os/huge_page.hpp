#pragma once
// Memory that the kernel backs with one transparent huge page, if it can.

#include <sys/mman.h>

#include <cstddef>
#include <cstdint>
#include <span>

namespace peerq::os {

/// It has a mapping of its own, because the advice would outlast a block of the heap.
class HugePage {
 public:
  static constexpr std::size_t size = std::size_t{2} << 20;

  HugePage() noexcept
      : mapping_(::mmap(nullptr, 2 * size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)) {
    if (mapping_ == MAP_FAILED) return;
    const std::size_t gap = (size - reinterpret_cast<std::uintptr_t>(mapping_) % size) % size;
    bytes_ = {static_cast<std::byte*>(mapping_) + gap, size};
    (void)::madvise(bytes_.data(), size, MADV_HUGEPAGE);  // if this fails, the pages are ordinary ones
  }
  HugePage(const HugePage&) = delete;
  HugePage& operator=(const HugePage&) = delete;
  ~HugePage() {
    if (mapping_ != MAP_FAILED) ::munmap(mapping_, 2 * size);
  }

  /// Aligned to `size`. Empty if the process has no address space left.
  std::span<std::byte> bytes() const noexcept { return bytes_; }

 private:
  void* const mapping_;
  std::span<std::byte> bytes_;
};

}  // namespace peerq::os
