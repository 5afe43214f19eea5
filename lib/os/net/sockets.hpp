#pragma once
// Opening, listening on and accepting TCP sockets.
//
// These replace Asio's `open` and `accept`, which cannot set close-on-exec atomically: a program that another
// thread spawns meanwhile would inherit the socket. Functions that return an `int` return 0 or an `errno`.

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <boost/asio/ip/tcp.hpp>
#include <cerrno>
#include <string>
#include <utility>

#include "os/close_on_fork.hpp"
#include "os/descriptor.hpp"
#include "os/descriptors.hpp"
#include "os/listeners.hpp"
#include "os/net/event_loop.hpp"

namespace peerq::os {

using TcpEndpoint = boost::asio::ip::tcp::endpoint;
using TcpSocket = boost::asio::basic_stream_socket<boost::asio::ip::tcp, LoopExecutor>;

inline constexpr int new_socket_flags = SOCK_CLOEXEC | SOCK_NONBLOCK;

/// Returns an address such as `tls://[::1]:7400`.
inline std::string endpoint_url(const std::string& scheme, const TcpEndpoint& endpoint) {
  const bool is_v6 = endpoint.address().is_v6();
  std::string url = scheme + (is_v6 ? "://[" : "://");
  url += endpoint.address().to_string();
  url += is_v6 ? "]:" : ":";
  url += std::to_string(endpoint.port());
  return url;
}

/// A failure is ignored.
inline void set_socket_option(int socket, int level, int name, int value) noexcept {
  ::setsockopt(socket, level, name, &value, sizeof value);
}

/// Transfers the descriptor to an Asio socket or acceptor, or closes it on failure.
template <class Socket>
int adopt_socket(Socket& socket, boost::asio::ip::tcp protocol, Descriptor descriptor) {
  boost::system::error_code error;
  socket.assign(protocol, descriptor.number(), error);
  if (!error) descriptor.release();
  return error.value();
}

template <class Socket>
int open_socket(Socket& socket, boost::asio::ip::tcp protocol) {
  reserve_standard_descriptors();
  Descriptor descriptor(::socket(protocol.family(), protocol.type() | new_socket_flags, protocol.protocol()));
  if (!descriptor) return errno;
  return adopt_socket(socket, protocol, std::move(descriptor));
}

/// A listening socket, which forked children do not inherit. Its owner decides which connections to admit.
/// **Thread** one at a time. The two methods for pauses may run concurrently with the others.
class ListeningSocket {
 public:
  struct Accepted {
    Descriptor socket;
    TcpEndpoint from;
    /// Why there is no socket, or 0. EAGAIN means that no connection is waiting.
    int error = 0;
  };

  explicit ListeningSocket(boost::asio::io_context& context) : socket_(context), pause_(context) {}

  /// Calls `set_options` with the new descriptor before it binds. Accepted sockets inherit the options.
  template <class SetOptions>
  int listen(const TcpEndpoint& endpoint, SetOptions set_options) {
    if (const int code = open_socket(socket_, endpoint.protocol())) return code;
    const int descriptor = socket_.native_handle();
    close_on_fork_ = CloseOnFork(descriptor);
    set_options(descriptor);
    set_socket_option(descriptor, SOL_SOCKET, SO_REUSEADDR, 1);
    // [::] includes the IPv4 addresses.
    if (endpoint.address().is_v6()) set_socket_option(descriptor, IPPROTO_IPV6, IPV6_V6ONLY, 0);
    boost::system::error_code error;
    socket_.bind(endpoint, error);
    if (!error) socket_.listen(TcpSocket::max_listen_connections, error);
    return error.value();
  }

  /// The bound address, with the assigned port.
  TcpEndpoint endpoint() const { return socket_.local_endpoint(); }
  bool is_open() const { return socket_.is_open(); }

  /// Does not block. Call `reserve_standard_descriptors` first.
  Accepted accept() {
    for (;;) {
      TcpEndpoint from;
      auto size = static_cast<socklen_t>(from.capacity());
      const int descriptor = ::accept4(socket_.native_handle(), from.data(), &size, new_socket_flags);
      const int error = descriptor < 0 ? errno : 0;
      // These errors do not concern the listener, so the next connection can be accepted.
      if (error == EINTR || error == ECONNABORTED || error == EPROTO) continue;
      return {Descriptor(descriptor), from, error};
    }
  }

  /// Calls `resume` on the loop when a connection is waiting or the socket has been closed.
  template <class Resume>
  void wait(Resume resume) {
    socket_.async_wait(TcpSocket::wait_read,
                       [then = std::move(resume)](const boost::system::error_code&) { then(); });
  }

  /// Calls `resume` on the loop after `accept_retry_interval`, or after `cancel_pause`.
  template <class Resume>
  void pause(Resume resume) {
    pause_.expires_after(accept_retry_interval);
    pause_.async_wait([then = std::move(resume)](const boost::system::error_code&) { then(); });
  }
  void cancel_pause() { pause_.cancel(); }

  void close() {
    close_on_fork_ = {};
    boost::system::error_code ignored;
    socket_.close(ignored);
  }

 private:
  boost::asio::basic_socket_acceptor<boost::asio::ip::tcp, LoopExecutor> socket_;
  CloseOnFork close_on_fork_;
  LoopTimer pause_;
};

}  // namespace peerq::os
