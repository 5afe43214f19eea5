#include "remote/server/server.hpp"

#include <algorithm>
#include <utility>

#include "remote/server/server_connection.hpp"

namespace peerq::remote {

namespace {

/// How often connections are looked at.
constexpr auto poll_interval = std::chrono::seconds(1);
/// From a client's first byte until it has said who it is, when nobody else comes.
constexpr auto login_time = std::chrono::seconds(5);
/// A thousand clients that come back at once wait for the server, not it for them. Ending those whose turn
/// has not come would only make them knock again, and let nobody in.
constexpr auto login_time_per_pending = std::chrono::milliseconds(20);
constexpr auto login_time_max = std::chrono::seconds(30);
/// More than transports take to close a connection whose other side does nothing.
constexpr auto closing_time = std::chrono::seconds(6);

}  // namespace

Result<std::string> Server::listen(const std::shared_ptr<port::Transport>& transport,
                                   const std::string& address) {
  auto accept = [weak = weak_from_this()](std::shared_ptr<port::Connection> connection) {
    const auto self = weak.lock();
    return self == nullptr ? nullptr : self->accept(std::move(connection));
  };
  auto listener =
      transport->listen(address, {.observer = config_.service->surroundings().observer}, std::move(accept));
  if (!listener) return std::move(listener).error();
  std::string at = (*listener)->address();
  {
    const std::lock_guard lock(mutex_);
    if (closed_) return errc::closed;
    listeners_.push_back(std::move(*listener));
    if (std::exchange(is_polling_, true)) return at;
  }
  schedule_poll();
  return at;
}

std::shared_ptr<port::ConnectionHandler> Server::accept(std::shared_ptr<port::Connection> connection) {
  auto visit = std::make_shared<ServerConnection>(shared_from_this(), std::move(connection));
  const std::lock_guard lock(mutex_);
  if (closed_) return nullptr;
  positions_.emplace(visit.get(), connections_.emplace(connections_.end(), visit));
  return visit;
}

/// Looks at all connections from time to time: one timer for all of them.
void Server::schedule_poll() {
  auto request = std::make_shared<node::CallAtRequest>();
  request->at = config_.service->clock().steady() + poll_interval;
  request->on_done = [weak = weak_from_this()](node::Request& ended) {
    const auto self = weak.lock();
    if (self == nullptr || ended.error.code != errc::ok) return;
    {
      const std::lock_guard lock(self->mutex_);
      if (self->closed_) return;
    }
    const auto live_connections = self->live_connections();
    const auto at_the_door = std::count_if(live_connections.begin(), live_connections.end(),
                                           [](const auto& visit) { return visit->is_at_the_door(); });
    const auto login_max = std::min<std::chrono::nanoseconds>(
        login_time + (at_the_door - 1) * login_time_per_pending, login_time_max);
    const SteadyTime now = self->config_.service->clock().steady();
    for (const auto& visit : live_connections) visit->look(now, login_max);
    self->refusals_.poll();
    self->poll_membership();
    self->schedule_poll();
  };
  config_.service->submit(std::move(request));
}

Server::Connections Server::live_connections() const {
  Connections out;
  const std::lock_guard lock(mutex_);
  for (const auto& weak : connections_) {
    if (auto visit = weak.lock()) out.push_back(std::move(visit));
  }
  return out;
}

void Server::remove(const ServerConnection& visit) {
  {
    const std::lock_guard lock(mutex_);
    if (const auto position = positions_.extract(&visit)) connections_.erase(position.mapped());
  }
  removals_.fetch_add(1, std::memory_order_release);
  config_.service->executor().wake(removals_);
}

void Server::close(SteadyTime deadline) {
  std::vector<std::unique_ptr<port::Listener>> listeners;
  {
    const std::lock_guard lock(mutex_);
    listeners.swap(listeners_);
  }
  // Who comes meanwhile is let in, and sees his connection end: a refusal would end all calls of that client.
  listeners.clear();
  {
    const std::lock_guard lock(mutex_);
    closed_ = true;
  }
  for (const auto& visit : live_connections()) visit->close();
  const SteadyTime until = std::min(deadline, config_.service->clock().steady() + closing_time);
  for (;;) {
    const std::uint32_t seen = removals_.load(std::memory_order_acquire);
    if (connections() == 0 || config_.service->clock().steady() >= until) return;
    config_.service->executor().wait(removals_, seen, until);
  }
}

void Server::retire() {
  is_retired_ = true;
  disconnect_clients();
}

/// Clients of a peer that has left its cluster would wait in vain for what it passes on.
void Server::poll_membership() {
  const bool is_outsider = config_.service->is_outsider();
  if (is_outsider_.exchange(is_outsider) == is_outsider || !is_outsider) return;
  config_.service->observer().log(
      LogLevel::warning,
      "the other peers no longer count this peer as a member of the cluster; disconnecting its clients");
  disconnect_clients();
}

void Server::disconnect_clients() const {
  for (const auto& visit : live_connections()) {
    if (!visit->is_peers()) visit->close();
  }
}

void Server::abandon() {
  std::vector<std::unique_ptr<port::Listener>> listeners;
  {
    const std::lock_guard lock(mutex_);
    closed_ = true;
    listeners.swap(listeners_);
  }
  listeners.clear();
  for (const auto& visit : live_connections()) visit->cancel();
}

std::size_t Server::connections() const {
  const std::lock_guard lock(mutex_);
  return connections_.size();
}

}  // namespace peerq::remote
