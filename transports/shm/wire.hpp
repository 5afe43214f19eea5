#pragma once
// What an open connection is made of, and the talk that makes it (layout.hpp).

#include <cstdint>
#include <optional>

#include "descriptor.hpp"
#include "memory.hpp"

namespace peerq::shm {

/// One side's view of a connection.
struct Wire {
  Descriptor socket;
  Memory memory;
  /// Eventfds: what this side sleeps on, what wakes the other side. None between processes of several users:
  /// any holder of an eventfd can fill it and clear its O_NONBLOCK, and the next writer then hangs. A
  /// socket is asked for each byte not to block.
  Descriptor own_event;
  Descriptor other_event;
  Ring incoming;
  Ring outgoing;

  /// **Thread** any; never blocks.
  void wake_other() const noexcept;
};

/// The process at the other end of a socket, as the kernel reports it.
struct Peer {
  std::uint32_t uid = 0;
  std::int32_t pid = 0;
};
std::optional<Peer> peer_of(const Descriptor& socket) noexcept;

/// The listener's side of a new connection and the memory's descriptor, which goes with the `Welcome`.
struct Offer {
  Wire wire;
  Descriptor memory_file;
};
/// **Errors** limit_exceeded: no memory, no descriptors.
Result<Offer> make_offer(Descriptor socket, std::size_t ring_bytes, bool with_events);

/// Each is false when the other side is gone, or said something else.
bool send_hello(const Descriptor& socket) noexcept;
bool receive_hello(const Descriptor& socket) noexcept;
bool send_offer(const Offer& offer) noexcept;
void send_refusal(const Descriptor& socket) noexcept;

/// The dialler's side, out of the `Welcome` that has come. Takes the socket.
/// **Errors** peer_rejected: refused; unreachable: the other side ended; shm_corrupt: it said something else,
/// or gave memory that cannot be trusted; limit_exceeded.
Result<Wire> receive_welcome(Descriptor socket, bool with_events);

}  // namespace peerq::shm
