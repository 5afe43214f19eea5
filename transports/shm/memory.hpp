#pragma once
// The memory that both sides of a connection share: made and sealed here, or received and not trusted.

#include <cstddef>
#include <utility>

#include "descriptor.hpp"
#include "peerq/base/result.hpp"
#include "ring.hpp"

namespace peerq::shm {

/// **Ownership** unmapped at its end; the other side's view of it stays.
class Memory {
 public:
  Memory(Memory&& other) noexcept
      : start_(std::exchange(other.start_, nullptr)), ring_bytes_(other.ring_bytes_) {}
  Memory& operator=(Memory&&) = delete;
  ~Memory();

  /// New memory and the descriptor to hand over. **Errors** limit_exceeded: no memory, no descriptors.
  static Result<std::pair<Memory, Descriptor>> make(std::size_t ring_bytes);

  /// Memory that the other side made. Nothing that it can do later takes a page away.
  /// **Errors** shm_corrupt: it could, or the size or the head is wrong; limit_exceeded.
  static Result<Memory> open(const Descriptor& descriptor, std::size_t ring_bytes);

  /// 0: what the dialler sends, 1: what the listener sends.
  Ring ring(std::size_t index) const noexcept;

 private:
  Memory(void* start, std::size_t ring_bytes) noexcept : start_(start), ring_bytes_(ring_bytes) {}
  static Result<Memory> map(const Descriptor& descriptor, std::size_t ring_bytes);
  MemoryHead& head() const noexcept { return *static_cast<MemoryHead*>(start_); }

  void* start_;
  std::size_t ring_bytes_;
};

/// Whether this process may create shared memory, which a sandbox can forbid.
/// **Errors** not_supported, limit_exceeded.
Result<void> check_shared_memory();

}  // namespace peerq::shm
