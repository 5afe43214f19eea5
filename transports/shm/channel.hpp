#pragma once
// The resources of an open connection, and the handshake that exchanges them (see layout.hpp).

#include <cstdint>
#include <optional>

#include "memory.hpp"
#include "os/descriptor.hpp"

namespace peerq::shm {

/// One side's view of a connection.
struct Channel {
  os::Descriptor socket;
  Memory memory;
  /// The eventfds that wake this side and the remote side; either both are set or neither. Processes of
  /// different users use the socket instead. Any holder of an eventfd can fill it and clear O_NONBLOCK, which
  /// blocks the next writer, whereas each send on a socket can be made non-blocking.
  os::Descriptor local_event;
  os::Descriptor remote_event;
  Ring incoming;
  Ring outgoing;

  /// **Thread** any; never blocks.
  void wake_remote() const noexcept;
};

/// The process at the other end of a socket, as the kernel reports it.
struct PeerCredentials {
  std::uint32_t uid = 0;
  std::int32_t pid = 0;
};
std::optional<PeerCredentials> credentials_of(const os::Descriptor& socket) noexcept;

/// The listener's side of a new connection, and the memory's descriptor to send with the `Welcome`.
struct Offer {
  Channel channel;
  os::Descriptor memory_file;
};
/// **Errors** limit_exceeded: out of memory or descriptors.
Result<Offer> make_offer(os::Descriptor socket, std::size_t ring_bytes, bool with_events);

/// These return false if the remote side has disconnected or sent an invalid message.
bool send_hello(const os::Descriptor& socket) noexcept;
bool receive_hello(const os::Descriptor& socket) noexcept;
bool send_offer(const Offer& offer) noexcept;
void send_refusal(const os::Descriptor& socket) noexcept;

/// Reads the `Welcome`, and returns the client's side of the connection.
/// **Errors** peer_rejected: the server refused; unreachable: it disconnected; shm_corrupt: its reply or its
/// memory is invalid; limit_exceeded.
Result<Channel> receive_welcome(os::Descriptor socket, bool with_events);

}  // namespace peerq::shm
