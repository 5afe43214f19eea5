// What goes out, and the session that makes calls unique.

#include <algorithm>
#include <array>
#include <set>
#include <utility>

#include "remote/client/calls.hpp"
#include "remote/client/client.hpp"
#include "remote/peer/peer_inbox.hpp"

namespace peerq::remote {

namespace {

using node::Kind;
using node::Request;
using node::SessionRequest;

/// With more than this unsent, calls wait here: the connection ends when 128 MiB are unsent.
constexpr std::size_t calls_unsent_max = 16 * 1024 * 1024;
/// Calls that one turn of sending takes along: so few that the largest stay below that limit together.
constexpr std::size_t batch_max = 4;
static_assert(calls_unsent_max + batch_max * peer_frame_bytes_max <
              port::ConnectionLimits().unsent_bytes_max);
/// A session remembers so many of its last requests; a call must be answered before it is forgotten.
constexpr std::uint64_t numbers_open_max = limits::session_window - 24;

/// Each has its own word on a session.
constexpr std::array session_shards{data_shard, interval_shard, memory_shard};

/// Calls that change something when they are repeated. A delete does not (S34). The catalog has no sessions:
/// its changes have ids and a guard instead (node/catalog_guard.hpp).
bool needs_number(const Request& request) {
  if (request.origin.session.value != 0) return false;
  switch (request.kind) {
    case Kind::send:
    case Kind::kick:
    case Kind::purge:
    case Kind::cancel_messages:
    case Kind::change_group:
    case Kind::transact:
    case Kind::start_redrive:
    case Kind::stop_redrive:
    case Kind::put_schedule:
    case Kind::remove_schedule: return true;
    case Kind::settle: {
      const auto& settle = static_cast<const node::SettleRequest&>(request);
      return settle.verb != engine::Verb::erase || !settle.results.empty();
    }
    default: return false;
  }
}

/// By its attempt id a receive that is made again finds its messages, or its former place in line (S21).
bool needs_attempt_id(const Request& request) {
  if (request.kind != Kind::receive) return false;
  const auto& receive = static_cast<const node::ReceiveRequest&>(request);
  const bool is_made_once = receive.erase && receive.origin.session.value == 0;
  return receive.attempt_id.empty() && !is_made_once && receive.several.empty();
}

/// How a request ends that the server has not answered.
bool is_silence(errc code) {
  return code == errc::timeout || code == errc::unreachable || code == errc::outcome_unknown;
}

/// The outcome of a conditional change at a server that would ignore the condition.
Error unguarded(bool was_sent_before) {
  if (!was_sent_before) return {errc::not_supported, "the server is too old for conditional changes"};
  return {errc::outcome_unknown, "the answer was lost, and the server is too old to repeat the call safely"};
}

}  // namespace

/// Under the lock. In the order of the calls (S61): one that goes again is older than those that wait.
void Client::enqueue(std::uint64_t number, Open& open) {
  if (needs_attempt_id(*open.request)) {
    static_cast<node::ReceiveRequest&>(*open.request).attempt_id = attempt_prefix_ + std::to_string(number);
  }
  const bool needs = !open.numbered && needs_number(*open.request);
  // The session is the owner's.
  const bool has_session = config_.uses_session && open.request->origin.principal == PrincipalId();
  open.goes_once = needs && !has_session;
  auto& waiting = needs && !open.goes_once ? to_number_ : plain_;
  waiting.insert(std::lower_bound(waiting.begin(), waiting.end(), number), number);
  next_deadline_ = std::min(next_deadline_, ends_at(open));
  arm(next_deadline_);
}

void Client::send_waiting() {
  {
    const std::lock_guard lock(mutex_);
    if (sending_) return;
    sending_ = true;
  }
  std::unique_lock reading(reading_);
  CallBuffers room;
  Done refused;
  for (Batch batch = take_waiting(refused); batch.connection != nullptr; batch = take_waiting(refused)) {
    const SteadyTime now = clock().steady();
    for (const auto& [number, request] : batch.calls) {
      // When the connection has ended, its end sends everything again.
      port::Call call = call_of(*request, number, now, batch.server_time, room);
      if (config_.forwards) call.principal = request->origin.principal;
      (void)batch.connection->send(config_.protocol->encode(call));
    }
    for (const port::CancelCall& cancel : batch.cancelled)
      (void)batch.connection->send(config_.protocol->encode(cancel));
  }
  reading.unlock();
  if (refused.empty()) return;
  tell_progress();
  node::complete(executor(), refused);
}

/// Nothing left: the sender's place is free again.
Client::Batch Client::take_waiting(Done& refused) {
  const std::lock_guard lock(mutex_);
  Batch batch;
  if (stage_ == Stage::ready) {
    if (!to_number_.empty() && !may_number() && session_.awaited == 0) open_session();
    // Else `on_writable` goes on, or who takes the way.
    const bool waits = way_.is_logged_in || connection_->unsent_bytes() > calls_unsent_max;
    const std::size_t room = waits ? 0 : batch_max;
    while (!plain_.empty() && batch.calls.size() < room) take(plain_, batch, refused);
    while (!to_number_.empty() && batch.calls.size() < room && may_number()) take(to_number_, batch, refused);
    batch.cancelled.swap(to_cancel_);
  }
  if (batch.calls.empty() && batch.cancelled.empty()) {
    sending_ = false;
  } else {
    batch.connection = connection_;
    batch.server_time = server_time_;
  }
  return batch;
}

/// Under the lock. A call that has ended meanwhile is passed over.
void Client::take(std::deque<std::uint64_t>& from, Batch& batch, Done& refused) {
  const std::uint64_t number = from.front();
  from.pop_front();
  const auto found = calls_.find(number);
  if (found == calls_.end() || found->second.given_up) return;
  Open& open = found->second;
  const SteadyTime rest = rest_until_[open.request->shard.value];
  if (rest != SteadyTime() && rest > clock().steady()) {
    resting_.push_back(number);
    rest_ends_at_ = std::min(rest_ends_at_, rest);
    return arm(rest_ends_at_);
  }
  node::CatalogGuard& guard = open.request->guard;
  if (open.sent_before && node::can_undo_later_change(*open.request)) guard.repeated = true;
  // An older server ignores `repeated` and applies the change, as it does for its own clients. Failing
  // instead would fail calls at each change of leader during an upgrade.
  if (guard.expected_version != 0 && (features_ & port::feature_guarded_calls) == 0)
    return finish(number, unguarded(open.sent_before), refused);
  if (node::has_change_id(*open.request) && open.request->origin.sequence == 0) {
    open.request->origin.sequence = config_.entropy->number() | 1U;
    // A peer or client that sent it before gave it no id, so that attempt would not be recognised.
    if (!guard.repeated) guard.first_sent_at = clock().steady();
  }
  if (&from == &to_number_) {
    open.numbered = true;
    open.request->in_order = open.request->kind == Kind::send;
    open.request->origin.session = session_.id;
    open.request->origin.sequence = session_.next++;
  }
  open.sent = true;
  batch.calls.emplace_back(number, open.request);
}

/// Under the lock. No number may be given while one is open that the session would have forgotten when it is
/// answered: of a call that waits for long, others go on in a new session.
bool Client::may_number() {
  if (!session_.open) return false;
  if (session_.next < session_.end) return true;
  const auto is_numbered = [this](const auto& call) {
    return call.second.numbered && call.second.request->origin.session == session_.id;
  };
  const auto oldest = std::find_if(calls_.begin(), calls_.end(), is_numbered);
  const std::uint64_t first =
      oldest == calls_.end() ? session_.next : oldest->second.request->origin.sequence;
  session_.end = first + numbers_open_max;
  return session_.next < session_.end;
}

/// Under the lock.
void Client::open_session() {
  if (session_.id.value != 0) old_sessions_.push_back(session_.id);
  close_unused_sessions();
  session_ = {.id = SessionId(config_.entropy->number() | 1U), .awaited = session_shards.size()};
  ask_shards(session_.id, SessionRequest::Verb::open);
}

/// A server holds so many sessions and no more, each for 10 minutes after its last call.
void Client::close_sessions() {
  {
    const std::lock_guard lock(mutex_);
    if (stage_ != Stage::ready) return;
    if (session_.id.value != 0) old_sessions_.push_back(std::exchange(session_, {}).id);
    close_unused_sessions();
  }
  send_waiting();
}

/// Under the lock. One that has a call without an answer must still tell what became of it.
void Client::close_unused_sessions() {
  std::set<SessionId> used;
  for (const auto& [number, open] : calls_) {
    if (open.numbered) used.insert(open.request->origin.session);
  }
  const auto unused = std::partition(old_sessions_.begin(), old_sessions_.end(),
                                     [&](SessionId id) { return used.contains(id); });
  for (auto id = unused; id != old_sessions_.end(); ++id) ask_shards(*id, SessionRequest::Verb::close);
  old_sessions_.erase(unused, old_sessions_.end());
}

/// Under the lock. Every shard is told of a session, so that one which does not know it can tell "ended" from
/// "never seen".
void Client::ask_shards(SessionId id, SessionRequest::Verb verb) {
  for (const ShardId shard : session_shards) {
    auto request = std::make_shared<SessionRequest>();
    request->verb = verb;
    request->session = id;
    request->shard = shard;
    request->deadline = clock().steady() + limits::timeout_default;
    request->inline_done = true;
    request->on_done = [weak = weak_from_this(), id](Request& ended) {
      if (const auto self = weak.lock()) self->session_answered(id, ended);
    };
    begin(request);
  }
}

/// What cannot be unique is not sent. When the server said nothing, another session is opened as soon as it
/// is there again; what waits for that was never made, and ends at its own deadline.
void Client::session_answered(SessionId id, const Request& request) {
  Done done;
  {
    const std::lock_guard lock(mutex_);
    if (id != session_.id) return;
    --session_.awaited;
    const errc code = request.error.code;
    // A shard that stopped says so to each call; the others go on without it.
    const bool stopped = code == errc::corrupt || code == errc::version_mismatch;
    if (code != errc::ok && !stopped && session_.error.code == errc::ok) session_.error = request.error;
    if (session_.awaited != 0) return;
    session_.open = session_.error.code == errc::ok;
    session_.end = session_.next + numbers_open_max;
    if (!session_.open && !is_silence(session_.error.code)) {
      for (const std::uint64_t number : std::exchange(to_number_, {})) {
        if (const auto open = calls_.find(number); open != calls_.end() && !open->second.given_up)
          finish(number, session_.error, done);
      }
    }
  }
  if (!done.empty()) tell_progress();
  node::complete(executor(), done);
  send_waiting();
}

}  // namespace peerq::remote
