#include "benchmarks/peers/delay_proxy.hpp"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include <deque>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "benchmarks/support/session.hpp"
#include "os/descriptor.hpp"

namespace peerq::bench::peers {

namespace {

/// `attach` is `bind` or `connect`. Returns no descriptor if it fails.
os::Descriptor loopback_socket(int port, int (*attach)(int, const sockaddr*, socklen_t)) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<std::uint16_t>(port));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  os::Descriptor socket(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const int on = 1;
  ::setsockopt(socket.number(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);  // accepted sockets inherit it
  ::setsockopt(socket.number(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);  // `unused_port` holds the port
  if (attach(socket.number(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) return {};
  return socket;
}

bool has_input_within(int socket, Clock::duration wait) {
  pollfd event{.fd = socket, .events = POLLIN, .revents = 0};
  const auto milliseconds = std::chrono::ceil<std::chrono::milliseconds>(wait);
  return ::poll(&event, 1, static_cast<int>(milliseconds.count())) == 1;
}

}  // namespace

DelayProxy::DelayProxy(int port, int server_port) {
  os::Descriptor bound = loopback_socket(port, ::bind);
  if (::listen(bound.number(), 16) != 0) throw CannotMeasure("the proxy cannot listen");
  thread_ = std::jthread([this, server_port, listener = std::move(bound)](const std::stop_token& stop) {
    std::vector<os::Descriptor> sockets;
    std::vector<std::jthread> relays;
    while (!stop.stop_requested()) {
      if (!has_input_within(listener.number(), std::chrono::milliseconds(100))) continue;
      os::Descriptor client(::accept4(listener.number(), nullptr, nullptr, SOCK_CLOEXEC));
      os::Descriptor server = loopback_socket(server_port, ::connect);
      if (!client || !server) continue;
      relays.emplace_back(&DelayProxy::relay, this, client.number(), server.number());
      relays.emplace_back(&DelayProxy::relay, this, server.number(), client.number());
      sockets.push_back(std::move(client));
      sockets.push_back(std::move(server));
    }
    for (const os::Descriptor& socket : sockets) ::shutdown(socket.number(), SHUT_RDWR);
  });
}

void DelayProxy::relay(int from, int to) {
  struct Chunk {
    Clock::time_point due;
    std::string bytes;
  };
  std::deque<Chunk> chunks;
  std::string buffer(std::size_t{256} << 10, '\0');
  for (;;) {
    const bool has_next = !chunks.empty() && !is_held_;
    const Clock::duration wait = has_next ? chunks.front().due - Clock::now() : std::chrono::milliseconds(20);
    if (wait <= Clock::duration(0)) {
      const std::string& bytes = chunks.front().bytes;
      bytes_ += bytes.size();
      if (::send(to, bytes.data(), bytes.size(), MSG_NOSIGNAL) != std::ssize(bytes)) break;
      chunks.pop_front();
    } else if (has_input_within(from, wait)) {
      const ssize_t count = ::recv(from, buffer.data(), buffer.size(), 0);
      if (count <= 0) break;
      chunks.push_back({Clock::now() + one_way_.load(), buffer.substr(0, static_cast<std::size_t>(count))});
    }
  }
  ::shutdown(to, SHUT_RDWR);
}

}  // namespace peerq::bench::peers
