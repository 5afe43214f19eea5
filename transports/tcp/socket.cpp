#include "socket.hpp"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <unistd.h>
#include <algorithm>
#include <cerrno>
#include "os/descriptors.hpp"
#include "os/listeners.hpp"

namespace peerq::tcp {

namespace {

constexpr int socket_flags = SOCK_CLOEXEC | SOCK_NONBLOCK;
/// The kernel would otherwise queue several MiB, seconds of a slow link, that `unsent_bytes` does not show
/// and that keep arriving after this process has died. Bytes in flight are not limited by this.
constexpr int kernel_unsent_max = 256 * 1024;

/// Gives Asio the result of `socket` or `accept4`.
template <class Socket>
boost::system::error_code adopt(Socket& socket, boost::asio::ip::tcp protocol, int descriptor) {
  if (descriptor < 0) return {errno, boost::system::system_category()};
  boost::system::error_code error;
  socket.assign(protocol, descriptor, error);
  if (error) ::close(descriptor);
  return error;
}

int new_socket(boost::asio::ip::tcp protocol) noexcept {
  os::reserve_standard_descriptors();
  return ::socket(protocol.family(), protocol.type() | socket_flags, protocol.protocol());
}

}  // namespace

void set_options(int socket, std::chrono::seconds keepalive_time) noexcept {
  const int seconds = static_cast<int>(std::max(keepalive_time, std::chrono::seconds(1)).count());
  const auto set = [socket](int level, int name, int value) {
    ::setsockopt(socket, level, name, &value, sizeof value);
  };
  set(IPPROTO_TCP, TCP_NODELAY, 1);
  set(IPPROTO_TCP, TCP_NOTSENT_LOWAT, kernel_unsent_max);
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
  set(IPPROTO_TCP, TCP_KEEPIDLE, seconds);
  set(IPPROTO_TCP, TCP_KEEPINTVL, std::max(seconds / 3, 1));
  set(IPPROTO_TCP, TCP_KEEPCNT, 3);
}

boost::system::error_code open_socket(boost::asio::ip::tcp::socket& socket, boost::asio::ip::tcp protocol) {
  return adopt(socket, protocol, new_socket(protocol));
}

boost::system::error_code open_socket(boost::asio::ip::tcp::acceptor& socket, boost::asio::ip::tcp protocol) {
  return adopt(socket, protocol, new_socket(protocol));
}

boost::system::error_code accept_socket(boost::asio::ip::tcp::acceptor& listener,
                                        boost::asio::ip::tcp::socket& socket,
                                        boost::asio::ip::tcp::endpoint& from) {
  os::reserve_standard_descriptors();
  if (!os::has_descriptor_for_client()) return {EMFILE, boost::system::system_category()};
  for (;;) {
    auto size = static_cast<socklen_t>(from.capacity());
    const int descriptor = ::accept4(listener.native_handle(), from.data(), &size, socket_flags);
    // These errors concern one connection that has already gone, not the listener.
    if (descriptor < 0 && (errno == EINTR || errno == ECONNABORTED || errno == EPROTO)) continue;
    return adopt(socket, from.protocol(), descriptor);
  }
}

}  // namespace peerq::tcp
