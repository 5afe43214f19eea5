#include "http/server/listener.hpp"

#include <fmt/format.h>
#include <netinet/tcp.h>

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

/// Connections accepted before the loop's other work gets a turn.
constexpr int accepts_per_turn = 64;

void disable_nagle(int socket) noexcept { os::set_socket_option(socket, IPPROTO_TCP, TCP_NODELAY, 1); }

ip::address without_mapping(const ip::address& address) {
  if (!address.is_v6() || !address.to_v6().is_v4_mapped()) return address;
  return ip::make_address_v4(ip::v4_mapped, address.to_v6());
}

}  // namespace

Listener::Listener(std::vector<std::shared_ptr<IoLoop>> loops, os::TlsContext* tls, bool checks_host)
    : loops_(std::move(loops)),
      shared_(loops_.front()->shared()),
      tls_(tls),
      checks_host_(checks_host),
      socket_(loops_.front()->context()) {}

Result<std::string> Listener::bind(ListenAddress address) {
  if (const int code = socket_.listen(address.endpoint, disable_nagle)) {
    const errc kind = code == EADDRINUSE            ? errc::in_use
                      : os::is_resource_error(code) ? errc::limit_exceeded
                                                    : errc::invalid_argument;
    return Error(kind, fmt::format("cannot listen on {}: {}", address.url(), os::error_text(code)));
  }
  address.endpoint = socket_.endpoint();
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
    auto accepted = socket_.accept();
    if (accepted.error == EAGAIN) break;
    if (accepted.error != 0) {
      log_.paused(os::error_text(accepted.error));
      return pause();
    }
    admit(std::move(accepted));
  }
  socket_.wait([this] { accept(); });
} catch (const std::bad_alloc&) {
  pause();
}

void Listener::close() {
  socket_.close();
  socket_.cancel_pause();
}

void Listener::admit(os::ListeningSocket::Accepted accepted) {
  const std::shared_ptr<IoLoop>& loop = loops_[next_loop_++ % loops_.size()];
  os::TcpSocket socket(loop->context());
  if (const int code = os::adopt_socket(socket, accepted.from.protocol(), std::move(accepted.socket)))
    return log_.paused(os::error_text(code));
  const ip::address client = without_mapping(accepted.from.address());
  const std::string address = client.to_string();
  const std::shared_ptr<AddressUsage> usage = shared_.addresses.usage_of(address);
  const std::string cause = surplus_cause(*usage);
  const bool is_surplus = !cause.empty();
  log_.accepted();
  if (is_surplus) {
    log_refusal(*shared_.refusals, *shared_.log,
                {.code = "connection_limit", .what = "a connection", .address = address, .cause = cause});
    // Pausing instead of closing it would keep other addresses from the reserved connections.
    if (shared_.surplus_connections >= max_surplus_connections) return;
  }
  auto connection =
      std::make_shared<Connection>(loop, std::move(socket), tls_ != nullptr ? *tls_->current() : nullptr,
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
      socket_.pause([this] { accept(); });
      return;
    } catch (const std::bad_alloc&) {
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
  }
}

}  // namespace peerq::http::server
