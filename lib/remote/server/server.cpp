#include "remote/server/server.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

#include "call/tasks.hpp"
#include "os/patience.hpp"
#include "remote/server/server_connection.hpp"

namespace peerq::remote {

namespace {

constexpr auto poll_interval = std::chrono::seconds(1);
/// The time allowed from accepting a connection until its login arrives, if no other connection is logging
/// in.
constexpr auto login_time = std::chrono::seconds(5);
/// The extra login time for each other connection that is logging in. When a thousand clients reconnect at
/// once, their logins are late because the server is busy. If the server dropped them, they would only redial
/// and add to the load, and none would get in.
constexpr auto login_time_per_pending = std::chrono::milliseconds(20);
/// The longest time that `close` waits for the connections to end. It is longer than a transport takes to
/// close a connection whose remote side does not react.
constexpr auto closing_time = std::chrono::seconds(6);

}  // namespace

Result<std::string> Server::listen(const std::shared_ptr<port::Transport>& transport,
                                   const std::string& address, const std::shared_ptr<Observer>& observer) {
  auto acceptor = [weak = weak_from_this()](std::shared_ptr<port::Connection> connection) {
    const auto self = weak.lock();
    return self == nullptr ? nullptr : self->accept(std::move(connection));
  };
  const port::ListenOptions options{.observer = observer ? observer : service().environment().observer};
  auto listener = transport->listen(address, options, std::move(acceptor));
  if (!listener) return std::move(listener).error();
  std::string at = (*listener)->address();
  {
    const std::lock_guard lock(mutex_);
    if (closed_) return errc::closed;
    listeners_.push_back(std::move(*listener));
    certificates_.check(listeners_);
    if (!context_.config.polls_connections || std::exchange(is_polling_, true)) return at;
  }
  schedule_poll();
  return at;
}

std::shared_ptr<port::ConnectionHandler> Server::accept(std::shared_ptr<port::Connection> connection) {
  const auto self = shared_from_this();
  const std::uint64_t number = ++accepted_;
  auto handler =
      std::make_shared<ServerConnection>(std::shared_ptr<ServerContext>(self, &context_),
                                         std::move(connection), [self, number] { self->remove(number); });
  const std::lock_guard lock(mutex_);
  if (closed_) return nullptr;
  connections_.emplace(number, handler);
  return handler;
}

void Server::remove(std::uint64_t number) {
  {
    const std::lock_guard lock(mutex_);
    connections_.erase(number);
  }
  removals_.fetch_add(1, std::memory_order_release);
  service().executor().wake(removals_);
}

std::vector<std::shared_ptr<ServerConnection>> Server::live_connections() const {
  std::vector<std::shared_ptr<ServerConnection>> out;
  const std::lock_guard lock(mutex_);
  for (const auto& [number, weak] : connections_) {
    if (auto connection = weak.lock()) out.push_back(std::move(connection));
  }
  return out;
}

/// Sets the timer for the next `poll`. One timer serves all connections.
void Server::schedule_poll() {
  service().executor().set_timer(this, service().clock().steady() + poll_interval,
                                 node::while_alive(*this, &Server::poll));
}

void Server::poll() {
  {
    const std::lock_guard lock(mutex_);
    if (closed_) return;
    certificates_.poll(listeners_);
  }
  const auto all = live_connections();
  const auto pending = std::ranges::count_if(all, [](const auto& one) { return one->awaits_login(); });
  const auto login_max = std::min<std::chrono::nanoseconds>(
      login_time + (pending - 1) * login_time_per_pending, os::unauthenticated_time_max);
  const SteadyTime now = service().clock().steady();
  for (const auto& one : all) one->poll(now, login_max);
  if (const std::uint64_t suppressed = context_.refusals.poll(now - SteadyTime()); suppressed != 0)
    service().observer().log(LogLevel::warning,
                             fmt::format("{} more clients were rejected or disconnected", suppressed));
  // If the other peers reject this peer, it cannot forward calls. Disconnect its clients then, because their
  // calls would only time out.
  const bool is_outsider = service().is_outsider();
  const char* const removal = service().removal_notice();
  if (!context_.has_removal_notice.exchange(removal != nullptr) && removal != nullptr)
    service().observer().log(LogLevel::warning, removal);
  if (!context_.is_outsider.exchange(is_outsider) && is_outsider) {
    if (removal == nullptr) {
      service().observer().log(
          LogLevel::warning,
          "the other peers reject this peer, because it has been removed from the cluster, or its key or "
          "certificate does not match theirs; disconnecting its clients");
    }
    disconnect_clients();
  }
  schedule_poll();
}

void Server::stop_listening() {
  std::vector<std::unique_ptr<port::Listener>> listeners;
  {
    const std::lock_guard lock(mutex_);
    listeners.swap(listeners_);
    certificates_.check({});
  }
  listeners.clear();
}

void Server::close(SteadyTime deadline) {
  // Stop listening before `closed_` is set, because `accept` rejects connections once it is set. A client
  // that is rejected in that way fails all its calls. With this order, a late client is accepted, and then
  // disconnected like any other.
  stop_listening();
  {
    const std::lock_guard lock(mutex_);
    closed_ = true;
  }
  for (const auto& one : live_connections()) one->close();
  const SteadyTime until = std::min(deadline, service().clock().steady() + closing_time);
  for (;;) {
    const std::uint32_t seen = removals_.load(std::memory_order_acquire);
    if (connections() == 0 || service().clock().steady() >= until) return;
    service().executor().wait(removals_, seen, until);
  }
}

void Server::retire() {
  context_.is_retired = true;
  disconnect_clients();
}

void Server::disconnect_clients() const {
  for (const auto& one : live_connections()) {
    if (!one->is_peer()) one->close();
  }
}

void Server::abandon() {
  std::vector<std::unique_ptr<port::Listener>> listeners;
  {
    const std::lock_guard lock(mutex_);
    closed_ = true;
    listeners.swap(listeners_);
    certificates_.check({});
  }
  listeners.clear();
  for (const auto& one : live_connections()) one->cancel();
}

std::size_t Server::connections() const {
  const std::lock_guard lock(mutex_);
  return connections_.size();
}

}  // namespace peerq::remote
