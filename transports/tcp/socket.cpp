#include "socket.hpp"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>

#include "os/net/sockets.hpp"

namespace peerq::tcp {

namespace {

/// The kernel would otherwise queue several MiB, seconds of a slow link, that `unsent_bytes` does not show
/// and that keep arriving after this process has died. Bytes in flight are not limited by this.
constexpr int kernel_unsent_max = 256 * 1024;

}  // namespace

void set_options(int socket, std::chrono::seconds keepalive_time) noexcept {
  const int seconds = static_cast<int>(std::max(keepalive_time, std::chrono::seconds(1)).count());
  os::set_socket_option(socket, IPPROTO_TCP, TCP_NODELAY, 1);
  os::set_socket_option(socket, IPPROTO_TCP, TCP_NOTSENT_LOWAT, kernel_unsent_max);
  os::set_socket_option(socket, SOL_SOCKET, SO_KEEPALIVE, 1);
  os::set_socket_option(socket, IPPROTO_TCP, TCP_KEEPIDLE, seconds);
  os::set_socket_option(socket, IPPROTO_TCP, TCP_KEEPINTVL, std::max(seconds / 3, 1));
  os::set_socket_option(socket, IPPROTO_TCP, TCP_KEEPCNT, 3);
}

}  // namespace peerq::tcp
