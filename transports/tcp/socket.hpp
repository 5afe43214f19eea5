#pragma once
// The socket options of this transport.

#include <chrono>

namespace peerq::tcp {

/// Disables Nagle's algorithm, limits the kernel's unsent data, and enables keepalive as `TcpOptions`
/// describes. Accepted sockets inherit these options from the listening socket.
void set_options(int socket, std::chrono::seconds keepalive_time) noexcept;

}  // namespace peerq::tcp
