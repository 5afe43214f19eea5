#include "http/server/io_loop.hpp"

#include <algorithm>
#include <boost/asio/post.hpp>
#include <utility>
#include <vector>

#include "http/server/connection.hpp"
#include "os/exceptions.hpp"

namespace peerq::http::server {

/// Connections and listeners catch their own exceptions, so one that arrives here is the loop's.
void IoLoop::run() noexcept {
  const auto prepare = [this] {
    if (is_stopping_) stop();
    schedule_deadline_check();
  };
  run_handlers(prepare, [this] { os::log_exception(*shared_->log, "an HTTP thread"); });
}

void IoLoop::stop() {
  is_stopping_ = true;
  for (const auto& connection : std::vector(connections_.begin(), connections_.end()))
    connection->shut_down();
  end_if_done();
}

void IoLoop::post(Task task) { boost::asio::post(context(), std::move(task)); }

void IoLoop::add(std::shared_ptr<Connection> connection) {
  connections_.insert(std::move(connection));
  schedule_deadline_check();
}

void IoLoop::remove(const std::shared_ptr<Connection>& connection) {
  connections_.erase(connection);
  end_if_done();
}

void IoLoop::schedule_deadline_check() {
  if (connections_.empty() || is_check_scheduled_) return;
  const auto shortest = std::min({shared_->client_timeout, shared_->idle_timeout, short_timeout});
  timer_.expires_after(std::max(shortest / 2, std::chrono::milliseconds(1)));
  timer_.async_wait([this](const boost::system::error_code&) {
    is_check_scheduled_ = false;
    check_deadlines();
    schedule_deadline_check();
  });
  is_check_scheduled_ = true;
}

void IoLoop::check_deadlines() {
  const auto now = SteadyClock::now();
  std::vector<std::shared_ptr<Connection>> overdue;
  for (const auto& connection : connections_) {
    if (connection->deadline() <= now) overdue.push_back(connection);
  }
  for (const auto& connection : overdue) connection->expire(now);
}

void IoLoop::end_if_done() {
  if (!is_stopping_ || !connections_.empty()) return;
  timer_.cancel();
  allow_exit();
}

}  // namespace peerq::http::server
