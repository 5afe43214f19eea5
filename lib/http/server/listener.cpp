#include "http/server/listener.hpp"

#include <fmt/format.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <cerrno>
#include <chrono>
#include <new>
#include <thread>
#include <utility>

#include "http/server/connection.hpp"
#include "os/descriptors.hpp"
#include "os/resource_limits.hpp"

namespace peerq::http::server {

namespace {

namespace ip = boost::asio::ip;

/// Asio's own `open` and `accept` cannot set these atomically.
constexpr int socket_flags = SOCK_CLOEXEC | SOCK_NONBLOCK;
/// Connections accepted before the loop's other work gets a turn.
constexpr int accepts_per_turn = 64;

/// Gives the descriptor to the socket, or closes it. Returns an `errno` value.
template <class Socket>
int assign_descriptor(Socket& socket, ip::tcp protocol, int descriptor) {
  boost::system::error_code error;
  socket.assign(protocol, descriptor, error);
  if (error) ::close(descriptor);
  return error.value();
}

/// Returns an `errno` value. Accepted sockets inherit the options.
int listen_at(ip::tcp::acceptor& socket, const ip::tcp::endpoint& endpoint) {
  os::reserve_standard_descriptors();
  const int descriptor = ::socket(endpoint.protocol().family(), SOCK_STREAM | socket_flags, 0);
  if (descriptor < 0) return errno;
  const auto set = [descriptor](int level, int name, int value) {
    ::setsockopt(descriptor, level, name, &value, sizeof value);
  };
  set(SOL_SOCKET, SO_REUSEADDR, 1);
  set(IPPROTO_TCP, TCP_NODELAY, 1);
  if (endpoint.address().is_v6()) set(IPPROTO_IPV6, IPV6_V6ONLY, 0);  // [::] includes IPv4
  if (const int code = assign_descriptor(socket, endpoint.protocol(), descriptor)) return code;
  boost::system::error_code error;
  socket.bind(endpoint, error);
  if (!error) socket.listen(ip::tcp::acceptor::max_listen_connections, error);
  return error.value();
}

ip::address without_mapping(const ip::address& address) {
  if (!address.is_v6() || !address.to_v6().is_v4_mapped()) return address;
  return ip::make_address_v4(ip::v4_mapped, address.to_v6());
}

}  // namespace

Listener::Listener(std::vector<std::shared_ptr<IoLoop>> loops, TlsContext* tls, bool checks_host)
    : loops_(std::move(loops)),
      shared_(loops_.front()->shared()),
      tls_(tls),
      checks_host_(checks_host),
      socket_(loops_.front()->context()),
      pause_(loops_.front()->context()) {}

Result<std::string> Listener::bind(ListenAddress address) {
  if (const int code = listen_at(socket_, address.endpoint)) {
    const errc kind = code == EADDRINUSE            ? errc::in_use
                      : os::is_resource_error(code) ? errc::limit_exceeded
                                                    : errc::invalid_argument;
    return Error(kind, fmt::format("cannot listen on {}: {}", address.url(), os::error_text(code)));
  }
  close_on_fork_ = os::CloseOnFork(socket_.native_handle());
  address.endpoint = socket_.local_endpoint();
  log_ = os::AcceptLog(shared_.log, address.url());
  return address.url();
}

void Listener::accept() try {
  if (!socket_.is_open()) return;
  os::reserve_standard_descriptors();
  for (int turn = 0; turn < accepts_per_turn; ++turn) {
    if (shared_.connections >= shared_.max_connections &&
        shared_.surplus_connections >= max_surplus_connections)
      return pause();
    ip::tcp::endpoint from;
    auto size = static_cast<socklen_t>(from.capacity());
    const int descriptor = ::accept4(socket_.native_handle(), from.data(), &size, socket_flags);
    const int code = errno;
    if (descriptor >= 0) {
      admit(descriptor, from);
    } else if (code == EAGAIN) {
      break;
    } else if (code != ECONNABORTED && code != EPROTO) {  // those concern only one connection
      log_.paused(os::error_text(code));
      return pause();
    }
  }
  socket_.async_wait(ip::tcp::acceptor::wait_read, [this](const boost::system::error_code&) { accept(); });
} catch (const std::bad_alloc&) {
  pause();
}

void Listener::close() {
  close_on_fork_ = {};
  boost::system::error_code ignored;
  socket_.close(ignored);
  pause_.cancel();
}

void Listener::admit(int descriptor, const ip::tcp::endpoint& from) {
  const std::shared_ptr<IoLoop>& loop = loops_[next_loop_++ % loops_.size()];
  ip::tcp::socket socket(loop->context());
  if (const int code = assign_descriptor(socket, from.protocol(), descriptor))
    return log_.paused(os::error_text(code));
  const ip::address client = without_mapping(from.address());
  const std::string address = client.to_string();
  const std::shared_ptr<AddressUsage> usage = shared_.addresses.usage_of(address);
  const std::string cause = surplus_cause(*usage);
  const bool is_surplus = !cause.empty();
  log_.accepted();
  if (is_surplus) {
    shared_.refusals->record(
        *shared_.log,
        {.code = "connection_limit", .what = "a connection", .address = address, .cause = cause});
    // Pausing instead of closing it would keep other addresses from the reserved connections.
    if (shared_.surplus_connections >= max_surplus_connections) return;
  }
  auto connection =
      std::make_shared<Connection>(loop, std::move(socket), tls_ != nullptr ? tls_->current() : nullptr,
                                   Admission{address, usage, client.is_loopback(), checks_host_, cause});
  // Counted before it is posted, because its loop may close it at once.
  auto& count = is_surplus ? shared_.surplus_connections : shared_.connections;
  ++count;
  ++usage->connections;
  try {
    loop->post([connection = std::move(connection)] { connection->start(); });
  } catch (...) {
    --count;
    --usage->connections;
    throw;
  }
}

std::string Listener::surplus_cause(const AddressUsage& client) const {
  const std::size_t limit = shared_.max_connections;
  const std::size_t open = shared_.connections;
  if (open >= limit) return fmt::format("the server has reached its limit of {} connections", limit);
  if (open < limit - limit / 10 || client.connections < busy_address_connections) return {};
  return fmt::format(
      "the server is near its limit of {} connections, and keeps the rest for "
      "addresses that have fewer than {}",
      limit, busy_address_connections);
}

/// Only this timer resumes accepting, so a failed allocation is retried, as in `IoLoop::run`.
void Listener::pause() {
  for (;;) {
    try {
      pause_.expires_after(os::accept_retry_interval);
      pause_.async_wait([this](const boost::system::error_code&) { accept(); });
      return;
    } catch (const std::bad_alloc&) {
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
  }
}

}  // namespace peerq::http::server
