// Leaving a server that is frozen, unreachable or cut off from its cluster.
//
// While calls wait, the client pings its server often. Once the server is stalled (`ServerHealth`), the
// client connects to its other addresses (`ServerSearch`) and moves to the first server that reports a
// leader. The old connection stays in use until then, so a server that is merely slow loses nothing, and a
// client that has nowhere better to go stays where it is.

#include <algorithm>
#include <utility>

#include "remote/client/client.hpp"

namespace peerq::remote {

namespace {

constexpr Milliseconds idle_ping_interval{3'000};
/// Consumers always have a long poll open, and there may be thousands of them.
constexpr Milliseconds long_poll_ping_interval{1'000};
constexpr Milliseconds busy_ping_interval{250};

bool needs_leader(const node::Request& request) {
  const bool is_replicated = request.shard == catalog_shard || request.shard == data_shard;
  return is_replicated && !request.stale_ok && request.kind != node::Kind::cluster;
}

}  // namespace

/// Under the lock.
bool Client::has_other_address() const {
  return std::any_of(config_.addresses.begin(), config_.addresses.end(),
                     [this](const std::string& address) { return address != place_; });
}

/// Under the lock. A forwarding peer has no other address, but tells its clients when the leader is stalled.
SteadyTime Client::next_ping() const {
  if (stage_ != Stage::ready) return SteadyTime::never();
  if (calls_.empty() || !(config_.forwards || has_other_address())) return pinged_at_ + idle_ping_interval;
  const bool only_long_polls = std::all_of(
      calls_.begin(), calls_.end(), [](const auto& call) { return is_long_poll(*call.second.request); });
  return pinged_at_ + (only_long_polls ? long_poll_ping_interval : busy_ping_interval);
}

/// Under the lock, for each new call.
void Client::watch_server() {
  if (!config_.forwards && !has_other_address()) return;
  arm(stage_ == Stage::ready ? pinged_at_ + busy_ping_interval : search_at());
}

/// Under the lock. From when on the client searches for another server; never if it has no reason to.
SteadyTime Client::search_at() const {
  const bool is_first_connect = tried_.load(std::memory_order_relaxed) == 0;
  if (!has_other_address() || (calls_.empty() && !is_first_connect)) return SteadyTime::never();
  if (health_.stalls_at(true) == SteadyTime::never()) return SteadyTime::never();
  return health_.stalls_at(std::any_of(calls_.begin(), calls_.end(), [](const auto& call) {
    return !call.second.given_up && needs_leader(*call.second.request);
  }));
}

bool Client::is_stalled() const {
  const std::lock_guard lock(mutex_);
  return stage_ != Stage::ready || health_.stalls_at(false) <= clock().steady();
}

/// Under the lock. Starts, continues or stops the search, and returns what to do once the lock is released.
ServerSearch::Actions Client::poll_search(SteadyTime now) {
  if (now < search_at()) return {.ping = {}, .cancel = search_.stop()};
  if (!search_.is_running()) {
    // Clients that lose the same server begin at different addresses. Without a connection, a fresh dial to
    // the current address may also succeed sooner than the one that is in progress.
    std::vector<std::string> others = config_.addresses;
    std::erase(others, place_);
    std::rotate(others.begin(), others.begin() + random_() % others.size(), others.end());
    if (stage_ != Stage::ready) others.push_back(place_);
    search_.start(others, now);
  }
  ServerSearch::Actions actions = search_.poll(now);
  if (actions.dial != nullptr) {
    actions.dial->link = ++links_;
    actions.dial->connection = dial(actions.dial->address, actions.dial->link);
  }
  return actions;
}

/// Returns false if the connection is not one of the search. A server at which this client is another user
/// would grant other rights, and is not used.
bool Client::candidate_welcomed(std::uint64_t link, const port::Welcome& welcome, SteadyTime asked) {
  {
    const std::lock_guard lock(mutex_);
    Candidate* const candidate = search_.find(link);
    if (candidate == nullptr) return false;
    if (!has_logged_in_ || welcome.principal == principal()) {
      const SteadyTime now = clock().steady();
      candidate->principal = welcome.principal;
      candidate->server_time.add_sample(asked, now, welcome.now);
      search_.logged_in(link, now);
      arm(now);
      return true;
    }
  }
  return candidate_ended(link, true);
}

/// Returns false if the connection is not one of the search.
bool Client::candidate_answered(std::uint64_t link, const port::Pong& pong) {
  Done done;
  Way way;
  ServerSearch::Connections unused;
  {
    const std::lock_guard lock(mutex_);
    Candidate* const candidate = search_.find(link);
    if (candidate == nullptr) return false;
    const SteadyTime now = clock().steady();
    if (!candidate->is_logged_in) return true;
    if (pong.has_no_leader || now < search_at()) {
      search_.declined(link, now);
      arm(search_.next_poll());
      return true;
    }
    candidate->server_time.add_sample({static_cast<std::int64_t>(pong.number)}, now, pong.now);
    auto previous = move_to(std::move(*candidate), now, done);
    health_.moved();
    std::swap(way, way_);
    unused = search_.stop();
    if (previous != nullptr) unused.push_back(std::move(previous));
  }
  for (const auto& connection : unused) connection->cancel();
  end_first_connect();
  tell_progress();
  node::complete(executor(), done);
  send_waiting();
  return true;
}

/// Returns false if the connection is not one of the search.
bool Client::candidate_ended(std::uint64_t link, bool was_refused) {
  std::shared_ptr<port::Connection> connection;
  {
    const std::lock_guard lock(mutex_);
    if (search_.find(link) == nullptr) return false;
    connection = search_.ended(link, was_refused, clock().steady());
    arm(search_.next_poll());
  }
  connection->cancel();
  return true;
}

/// Under the lock. Makes `next` the client's connection and sends the open calls there, in their order.
/// Returns the previous connection, for the caller to cancel.
std::shared_ptr<port::Connection> Client::move_to(Candidate next, SteadyTime now, Done& done) {
  link_ = next.link;
  place_ = std::move(next.address);
  cluster_ = next.cluster;
  features_ = next.features;
  server_time_ = next.server_time;
  received_bytes_ = 0;
  begin_ready(next.principal, now);
  call_again(done);
  return std::exchange(connection_, std::move(next.connection));
}

}  // namespace peerq::remote
