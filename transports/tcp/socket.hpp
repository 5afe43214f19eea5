#pragma once
// The socket options of this transport, and the kernel's view of a connection.

#include <chrono>
#include <mutex>
#include <optional>

#include "peerq/port/transport.hpp"

namespace peerq::tcp {

/// Disables Nagle's algorithm, limits the kernel's unsent data, and enables keepalive as `TcpOptions`
/// describes. Accepted sockets inherit these options from the listening socket.
void set_options(int socket, std::chrono::seconds keepalive_time) noexcept;

/// Gives any thread access to the state of a connected socket that the loop's thread may close.
class SocketState {
 public:
  void attach(int socket) noexcept;
  /// Call it before the socket is closed. If the connection `is_abandoned` with a backlog, the close resets
  /// it. The kernel would otherwise go on sending, and compete with the connection that replaces it.
  void detach(bool is_abandoned) noexcept;

  /// The pending bytes are only those in the kernel.
  std::optional<port::ConnectionProgress> progress() const noexcept;
  /// Adds `time` to the idle time that `set_options` has set. A later call replaces the addition.
  void postpone_probes(std::chrono::milliseconds time) noexcept;

 private:
  mutable std::mutex mutex_;
  int socket_ = -1;
  /// The socket's original idle time in seconds; 0 until it is needed.
  int probe_after_ = 0;
};

}  // namespace peerq::tcp
