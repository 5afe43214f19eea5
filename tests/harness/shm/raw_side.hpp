#pragma once
// A manually driven client side of a connection: one thread, no transport, every step explicit.

#include <chrono>
#include <string>

#include "transports/shm/channel.hpp"

namespace peerq::test {

/// The timeout for detecting a disconnect, which is immediate unless the machine is busy.
inline constexpr auto shm_patience = std::chrono::seconds(20);

/// **Ownership** to the other side, its destruction looks like the death of the process.
class RawSide {
 public:
  /// Throws std::runtime_error if there is no listener or the connection is refused.
  explicit RawSide(const std::string& address);

  /// Blocks until all bytes are in the ring. Returns false if the other side disconnected.
  bool write(Bytes bytes);
  /// Blocks until data arrives. Returns the byte count, or 0 if the other side disconnected.
  std::size_t read(std::span<std::byte> room);
  /// Blocks until the other side disconnects. Returns whether it closed cleanly.
  bool wait_for_end();

  shm::Channel& channel() noexcept { return channel_; }
  shm::RingWriter& writer() noexcept { return writer_; }
  shm::RingReader& reader() noexcept { return reader_; }

 private:
  /// Blocks until the next event. Returns false if the other side disconnected.
  bool sleep();

  shm::Channel channel_;
  shm::RingWriter writer_;
  shm::RingReader reader_;
};

}  // namespace peerq::test
