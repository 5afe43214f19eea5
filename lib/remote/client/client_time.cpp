// One timer for all that a client does at a time: deadlines, calls of the facade, pings, the next dial.

#include <algorithm>
#include <utility>

#include "remote/client/client.hpp"

namespace peerq::remote {

namespace {

/// Of a peer: a receive that nobody served may go on for so long after its wait. By then another one leads.
constexpr auto election_patience = std::chrono::seconds(5);
/// A forwarded send that has had no answer for this long is assumed to wait for room in its queue.
constexpr auto blocked_after = std::chrono::seconds(3);

}  // namespace

/// Under the lock. A later time than the one that is armed is found when that comes.
void Client::arm(SteadyTime at) {
  if (at >= armed_at_ || stage_ == Stage::closed) return;
  armed_at_ = at;
  executor().arm(at, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->look();
  });
}

void Client::look() {
  Done done;
  std::shared_ptr<port::Connection> before;
  Waits waits;
  ServerSearch::Actions actions;
  std::uint64_t silent = 0;
  bool sends = false;
  {
    const std::lock_guard lock(mutex_);
    if (stage_ == Stage::closed) return;
    const SteadyTime now = clock().steady();
    armed_at_ = SteadyTime::never();
    while (!timers_.empty() && timers_.begin()->first <= now)
      done.push_back(std::move(timers_.extract(timers_.begin()).mapped()));
    if (next_deadline_ <= now) expire(now, done);
    before = config_.forwards ? renew(now, done) : take_way(now, done);
    sends = wake_resting(now) || before != nullptr;
    if (stage_ == Stage::waiting && dial_at_ <= now) dial();
    if (connection_ != nullptr) note_traffic(now);
    if (stage_ != Stage::waiting && silent_at() <= now) silent = link_;
    actions = poll_search(now);
    if (next_ping() <= now) {
      pinged_at_ = now;
      health_.asked(now);
      actions.ping.push_back(link_);
      if (config_.forwards) waits = find_waits(now);  // nobody else asks for it
    }
    arm(next_look());
  }
  if (before != nullptr) before->cancel();
  if (silent != 0) ended(silent, Error(errc::timeout, "the server is not responding"));
  for (const auto& connection : actions.cancel) connection->cancel();
  for (const std::uint64_t link : actions.ping)
    send_on(link, port::Ping{static_cast<std::uint64_t>(clock().steady().ns)});
  if (!done.empty()) tell_progress();
  node::complete(executor(), done);
  for (const auto& [observer, number] : waits) observer->waits(number, true);
  if (sends) send_waiting();
}

/// Under the lock. A large frame takes long in either direction, and pings and pongs wait behind it.
void Client::note_traffic(SteadyTime now) {
  const std::uint64_t received = connection_->received_bytes();
  const std::size_t unsent = connection_->unsent_bytes();
  const bool has_received = std::exchange(received_bytes_, received) != received;
  const bool has_sent = unsent < std::exchange(unsent_bytes_, unsent);
  if (has_received) heard_at_ = now;
  if (stage_ == Stage::ready && (has_received || has_sent)) health_.reacted();
}

/// Under the lock. Servers do not report that a send waits for room in its queue, so a slow one is assumed
/// to. Its observer then reads further calls, which may make that room.
Client::Waits Client::find_waits(SteadyTime now) {
  Waits out;
  for (auto& [number, open] : calls_) {
    if (!open.sent || open.given_up || open.request->wait_observer == nullptr) continue;
    open.slow_since = std::min(open.slow_since, now);
    if (now - open.slow_since < blocked_after) continue;
    out.emplace_back(std::exchange(open.request->wait_observer, nullptr), open.request->call_number);
  }
  return out;
}

/// Under the lock. Whether there were some.
bool Client::wake_resting(SteadyTime now) {
  if (rest_ends_at_ > now) return false;
  rest_ends_at_ = SteadyTime::never();
  for (const std::uint64_t number : std::exchange(resting_, {})) {
    if (const auto call = calls_.find(number); call != calls_.end()) enqueue(number, call->second);
  }
  return true;
}

/// Under the lock.
SteadyTime Client::next_look() const {
  SteadyTime next = std::min({next_deadline_, rest_ends_at_, renew_at_, way_.until, next_ping()});
  next = std::min(next, search_.is_running() ? search_.next_poll() : search_at());
  if (!timers_.empty()) next = std::min(next, timers_.begin()->first);
  return std::min(next, stage_ == Stage::waiting ? dial_at_ : silent_at());
}

/// Under the lock. When the server is taken for gone unless it says something.
SteadyTime Client::silent_at() const {
  return heard_at_ + (stage_ == Stage::ready ? silence_max : login_silence_max * patience());
}

/// Under the lock. Each time that no address has let it in it waits longer: the server may have a thousand to
/// let in. While one of several says nothing, another may have come back.
int Client::patience() const {
  const std::size_t addresses = config_.addresses.size();
  if (addresses == 0) return 1;
  return 1 << std::min<std::size_t>(failures_ / addresses, addresses == 1 ? 3 : 1);
}

/// Under the lock. Every caller gets an answer by its deadline, whatever the server does.
void Client::expire(SteadyTime now, Done& done) {
  std::vector<std::uint64_t> over;
  next_deadline_ = SteadyTime::never();
  for (const auto& [number, open] : calls_) {
    if (open.given_up) continue;
    const SteadyTime end = ends_at(open);
    if (end <= now) {
      over.push_back(number);
    } else {
      next_deadline_ = std::min(next_deadline_, end);
    }
  }
  for (const std::uint64_t number : over) {
    const Open& open = calls_.at(number);
    finish(number, error_of(open, unanswered(open)), done);
  }
}

/// Under the lock. A long poll that ends with nobody to ask says so then (S48).
SteadyTime Client::ends_at(const Open& open) const {
  const node::Request& request = *open.request;
  if (!config_.forwards || open.sent || request.kind != node::Kind::receive) return request.deadline;
  const SteadyTime waits_until = static_cast<const node::ReceiveRequest&>(request).wait_until;
  if (waits_until == SteadyTime()) return request.deadline;
  return std::min(request.deadline, waits_until + election_patience);
}

/// Under the lock. Of a call whose time is over.
Error Client::unanswered(const Open& open) const {
  if (config_.forwards)
    return open.sent ? Error(errc::timeout) : Error(errc::no_quorum, config_.no_quorum_detail);
  if (stage_ == Stage::ready) return {errc::timeout, "the server did not answer in time"};
  if (last_error_.code == errc::ok) return {errc::unreachable, "no server answered in time"};
  return last_error_.code == errc::unreachable ? last_error_ : Error(errc::unreachable, last_error_.text());
}

}  // namespace peerq::remote
