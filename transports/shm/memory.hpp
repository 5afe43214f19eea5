#pragma once
// The shared memory of a connection. The listener creates and seals it, and the client validates it.

#include <cstddef>
#include <utility>

#include "os/descriptor.hpp"
#include "peerq/base/result.hpp"
#include "ring.hpp"

namespace peerq::shm {

/// **Ownership** the destructor unmaps the memory, which does not affect the remote side's mapping.
class Memory {
 public:
  Memory(Memory&& other) noexcept
      : start_(std::exchange(other.start_, nullptr)), ring_bytes_(other.ring_bytes_) {}
  Memory& operator=(Memory&&) = delete;
  ~Memory();

  /// Creates the memory, and returns it with the descriptor to send to the client.
  /// **Errors** limit_exceeded: out of memory or descriptors.
  static Result<std::pair<Memory, os::Descriptor>> make(std::size_t ring_bytes);

  /// Maps memory that the remote side created, after checking that it cannot be truncated.
  /// **Errors** shm_corrupt: the seals, the size or the header are wrong; limit_exceeded.
  static Result<Memory> open(const os::Descriptor& descriptor, std::size_t ring_bytes);

  /// The client writes ring 0, and the listener writes ring 1.
  Ring ring(std::size_t index) const noexcept;

 private:
  Memory(void* start, std::size_t ring_bytes) noexcept : start_(start), ring_bytes_(ring_bytes) {}
  static Result<Memory> map(const os::Descriptor& descriptor, std::size_t ring_bytes);
  MemoryHeader& head() const noexcept { return *static_cast<MemoryHeader*>(start_); }

  void* start_;
  std::size_t ring_bytes_;
};

/// Returns the ring's pages to the system, in both processes. Only its writer may call it, while it is empty.
void release_pages(const Ring& ring) noexcept;

/// Whether this process may create shared memory, which a sandbox can forbid.
/// **Errors** not_supported, limit_exceeded.
Result<void> check_shared_memory();

}  // namespace peerq::shm
