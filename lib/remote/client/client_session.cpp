#include "remote/client/client_session.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "peerq/base/assert.hpp"

namespace peerq::remote {

namespace {

/// How many calls a new one may be ahead of the oldest pending call. The server remembers only
/// the latest `session_window` replies of a session, and the oldest call's reply must stay among them in case
/// that call is resent.
constexpr std::uint64_t sequence_lead_max = limits::session_window - 24;

constexpr std::uint64_t gap_max = std::uint64_t{1} << 40U;
/// Beyond this number, the client goes on in a new session.
constexpr std::uint64_t sequence_max = limits::session_request_max - 2 * gap_max;

/// The shards in which a session is opened. Each shard keeps its own sessions, and the client opens its
/// session in all of them in advance. A shard that does not know a session can then conclude that the session
/// has expired, rather than that it was never opened there.
constexpr std::array session_shards{data_shard, interval_shard, memory_shard};

void add_session_requests(std::span<const ShardId> shards, SessionId id, node::SessionRequest::Verb verb,
                          SteadyTime now, ClientSession::Requests& out) {
  for (const ShardId shard : shards) {
    node::SessionRequest& request = *out.emplace_back(std::make_shared<node::SessionRequest>());
    request.verb = verb;
    request.session = id;
    request.shard = shard;
    request.deadline = now + limits::timeout_default;
  }
}

const PendingCall* oldest_call_of(SessionId id, const CallTable& calls) {
  return calls.find_if(
      [id](const PendingCall& call) { return call.has_sequence && call.request->origin.session == id; });
}

}  // namespace

std::span<const ShardId> ClientSession::shards() const noexcept {
  return std::span(session_shards).first(is_for_data_ ? 1 : session_shards.size());
}

bool ClientSession::can_assign(const CallTable& calls) {
  if (!current_.is_open || current_.last >= sequence_max) return false;
  if (current_.assigned < current_.assigned_max) return true;
  const PendingCall* const oldest = oldest_call_of(current_.id, calls);
  current_.assigned_max =
      (oldest == nullptr ? current_.assigned : oldest->position_in_session) + sequence_lead_max;
  return current_.assigned < current_.assigned_max;
}

void ClientSession::leave_gap(std::uint64_t random) noexcept { current_.last += random % gap_max; }

bool ClientSession::is_last(const PendingCall& call) const noexcept {
  return call.request->origin.session == current_.id && call.request->origin.sequence == current_.last;
}

bool ClientSession::on_later_number(SessionId id, std::uint64_t number) noexcept {
  if (id != current_.id || number <= current_.last) return false;
  forget();
  return true;
}

void ClientSession::assign(PendingCall& call) noexcept {
  PEERQ_ASSERT(!call.has_sequence);  // With a second number, the call could be applied twice.
  PEERQ_ASSERT(current_.is_open && current_.assigned < current_.assigned_max);
  call.has_sequence = true;
  call.request->in_order = call.request->kind == node::Kind::send;
  call.request->origin.session = current_.id;
  call.request->origin.sequence = ++current_.last;
  call.position_in_session = current_.assigned++;
}

ClientSession::Requests ClientSession::open(SessionId id, const CallTable& calls, SteadyTime now) {
  Requests out = close(calls, now);
  current_ = {.id = id, .replies_awaited = shards().size()};
  add_session_requests(shards(), id, node::SessionRequest::Verb::open, now, out);
  return out;
}

ClientSession::Requests ClientSession::close(const CallTable& calls, SteadyTime now) {
  if (current_.id.value != 0) retired_.push_back(std::exchange(current_, {}).id);
  const auto unused = std::partition(retired_.begin(), retired_.end(),
                                     [&](SessionId id) { return oldest_call_of(id, calls) != nullptr; });
  Requests out;
  for (auto id = unused; id != retired_.end(); ++id)
    add_session_requests(shards(), *id, node::SessionRequest::Verb::close, now, out);
  retired_.erase(unused, retired_.end());
  return out;
}

std::optional<Error> ClientSession::on_reply(SessionId id, const Error& error) {
  if (id != current_.id) return std::nullopt;
  PEERQ_ASSERT(current_.replies_awaited > 0);
  // These two codes mean that the shard has stopped. Count the session as open anyway, because it works in
  // the other shards, and calls to the stopped shard fail with or without a session.
  const bool is_stopped = error.code == errc::corrupt || error.code == errc::version_mismatch;
  if (error.code != errc::ok && !is_stopped && current_.error.code == errc::ok) current_.error = error;
  if (--current_.replies_awaited != 0) return std::nullopt;
  current_.is_open = current_.error.code == errc::ok;
  current_.assigned_max = sequence_lead_max;
  return current_.error;
}

}  // namespace peerq::remote
