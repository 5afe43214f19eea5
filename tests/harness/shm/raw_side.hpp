#pragma once
// The dialling side of a connection by hand: one thread, no transport, every step in the open.

#include <chrono>
#include <string>

#include "transports/shm/wire.hpp"

namespace peerq::test {

/// The end of the other side is noticed at once, on a busy machine later; after this, never.
inline constexpr auto patience = std::chrono::seconds(20);

/// **Ownership** its end is the death of its process to the other side.
class RawSide {
 public:
  /// Throws std::runtime_error when nobody listens, or this side is refused.
  explicit RawSide(const std::string& address);

  /// Blocks until all of it is in the ring. False when the other side ended.
  bool write(Bytes bytes);
  /// Blocks until something came; how much, 0 when the other side ended.
  std::size_t read(std::span<std::byte> room);
  /// Blocks until the other side ended, and says whether it has told so.
  bool wait_for_end();

  shm::Wire& wire() noexcept { return wire_; }
  shm::RingWriter& writer() noexcept { return writer_; }
  shm::RingReader& reader() noexcept { return reader_; }

 private:
  /// Until something happens. False when that is the other side's end.
  bool sleep();

  shm::Wire wire_;
  shm::RingWriter writer_;
  shm::RingReader reader_;
};

}  // namespace peerq::test
