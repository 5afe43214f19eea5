#include "remote/server/server.hpp"

#include <algorithm>
#include <utility>

#include "remote/server/server_connection.hpp"

namespace peerq::remote {

namespace {

/// How often connections are looked at.
constexpr auto look_interval = std::chrono::seconds(1);
/// From a client's first byte until it has said who it is, when nobody else comes.
constexpr auto login_time = std::chrono::seconds(5);
/// A thousand clients that come back at once wait for the server, not it for them. Ending those whose turn
/// has not come would only make them knock again, and let nobody in.
constexpr auto login_time_for_each_other = std::chrono::milliseconds(20);
constexpr auto login_time_max = std::chrono::seconds(30);
/// More than transports take to close a connection whose other side does nothing.
constexpr auto closing_time = std::chrono::seconds(6);

}  // namespace

Result<std::string> Server::listen(const std::shared_ptr<port::Transport>& transport,
                                   const std::string& address) {
  auto accept = [weak = weak_from_this()](std::shared_ptr<port::Connection> connection) {
    const auto self = weak.lock();
    return self == nullptr ? nullptr : self->receive(std::move(connection));
  };
  auto listener =
      transport->listen(address, {.observer = parts_.service->surroundings().observer}, std::move(accept));
  if (!listener) return std::move(listener).error();
  std::string at = (*listener)->address();
  {
    const std::lock_guard lock(mutex_);
    if (closed_) return errc::closed;
    listeners_.push_back(std::move(*listener));
    if (std::exchange(watching_, true)) return at;
  }
  watch();
  return at;
}

std::shared_ptr<port::ConnectionHandler> Server::receive(std::shared_ptr<port::Connection> connection) {
  auto visit = std::make_shared<Visit>(shared_from_this(), std::move(connection));
  const std::lock_guard lock(mutex_);
  if (closed_) return nullptr;
  visit_positions_.emplace(visit.get(), visits_.emplace(visits_.end(), visit));
  return visit;
}

/// Looks at all connections from time to time: one timer for all of them.
void Server::watch() {
  auto request = std::make_shared<node::CallAtRequest>();
  request->at = parts_.service->clock().steady() + look_interval;
  request->on_done = [weak = weak_from_this()](node::Request& ended) {
    const auto self = weak.lock();
    if (self == nullptr || ended.error.code != errc::ok) return;
    {
      const std::lock_guard lock(self->mutex_);
      if (self->closed_) return;
    }
    const auto visits = self->visits();
    const auto at_the_door = std::count_if(visits.begin(), visits.end(),
                                           [](const auto& visit) { return visit->is_at_the_door(); });
    const auto login_max = std::min<std::chrono::nanoseconds>(
        login_time + (at_the_door - 1) * login_time_for_each_other, login_time_max);
    const SteadyTime now = self->parts_.service->clock().steady();
    for (const auto& visit : visits) visit->look(now, login_max);
    self->refusals_.look();
    self->consider_sending_away();
    self->watch();
  };
  parts_.service->submit(std::move(request));
}

Server::Visits Server::visits() const {
  Visits out;
  const std::lock_guard lock(mutex_);
  for (const auto& weak : visits_) {
    if (auto visit = weak.lock()) out.push_back(std::move(visit));
  }
  return out;
}

void Server::left(const Visit& visit) {
  {
    const std::lock_guard lock(mutex_);
    if (const auto position = visit_positions_.extract(&visit)) visits_.erase(position.mapped());
  }
  departures_.fetch_add(1, std::memory_order_release);
  parts_.service->executor().wake(departures_);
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
  for (const auto& visit : visits()) visit->close();
  const SteadyTime until = std::min(deadline, parts_.service->clock().steady() + closing_time);
  for (;;) {
    const std::uint32_t seen = departures_.load(std::memory_order_acquire);
    if (connections() == 0 || parts_.service->clock().steady() >= until) return;
    parts_.service->executor().wait(departures_, seen, until);
  }
}

void Server::retire() {
  is_retired_ = true;
  send_clients_away();
}

/// Clients of a peer that has left its cluster would wait in vain for what it passes on.
void Server::consider_sending_away() {
  const bool is_outsider = parts_.service->is_outsider();
  if (is_outsider_.exchange(is_outsider) == is_outsider || !is_outsider) return;
  parts_.service->observer().log(
      LogLevel::warning,
      "the other peers no longer count this peer as a member of the cluster; disconnecting its clients");
  send_clients_away();
}

void Server::send_clients_away() const {
  for (const auto& visit : visits()) {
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
  for (const auto& visit : visits()) visit->cancel();
}

std::size_t Server::connections() const {
  const std::lock_guard lock(mutex_);
  return visits_.size();
}

}  // namespace peerq::remote
