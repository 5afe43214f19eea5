// QueueService and Session: opening, keeping alive and closing sessions (S18).
//
// Each queue shard tracks sessions separately. A session is opened on all shards up front. Otherwise a shard
// could not tell a session that it has never seen from one that has ended, whose requests may already have
// been applied.

#include "peerq/session.hpp"

#include <fmt/format.h>

#include <array>
#include <charconv>

#include "api/node_state.hpp"
#include "os/cancellation.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq {

namespace {

using detail::NodeState;
using node::SessionRequest;
using Verb = SessionRequest::Verb;

/// The authoritative shard, because it never loses an acknowledged write.
constexpr ShardId home = data_shard;
constexpr std::array session_shards{data_shard, interval_shard, memory_shard};

Error call_shard(NodeState& node, SessionId session, ShardId shard, Verb verb,
                 const SessionOptions& options = {}) {
  auto request = std::make_shared<SessionRequest>();
  request->shard = shard;
  request->session = session;
  request->verb = verb;
  request->idle_ms = options.idle.count();
  node.call(request, node.call_timeout());
  return request->error;
}

/// A stopped shard fails every request with one of these errors. Sessions continue on the other shards.
bool has_stopped(const Error& error) { return error == errc::corrupt || error == errc::version_mismatch; }

/// Only the authoritative shard can fail this call. Another shard that has ended or lost the session rejects
/// its requests itself.
Error keep_everywhere(NodeState& node, SessionId session) {
  for (const ShardId shard : session_shards) {
    Error error = call_shard(node, session, shard, Verb::keep);
    if (shard == home && error.code != errc::ok) return error;
  }
  return {};
}

}  // namespace

Result<Session> QueueService::open_session(const SessionOptions& options) {
  const os::CancellationDisabled no_cancellation;
  const SessionId session = state_->new_session_id();
  for (const ShardId shard : session_shards) {
    Error error = call_shard(*state_, session, shard, Verb::open, options);
    if (error.code != errc::ok && (shard == home || !has_stopped(error))) return error;
  }
  return detail::Access::session(state_, session);
}

Result<Session> QueueService::open_session(SessionId id) {
  Error error = keep_everywhere(*state_, id);
  if (error == errc::session_expired)
    error.detail = "session " + to_string(id) + " has expired, was closed or never existed";
  if (error.code != errc::ok) return error;
  return detail::Access::session(state_, id);
}

Result<void> Session::keep_alive() const { return keep_everywhere(*node_, id_); }

Result<void> Session::close() const {
  Error first;
  for (const ShardId shard : session_shards) {
    Error error = call_shard(*node_, id_, shard, Verb::close);
    if (error.code != errc::ok && !has_stopped(error) && first.code == errc::ok) first = std::move(error);
  }
  return first;
}

Queue Queue::in(const RequestId& request) const {
  auto handle = std::make_shared<detail::QueueHandle>(*handle_);
  handle->origin = detail::origin_of(request);
  handle->plain_handle = detail::plain(handle_);
  return detail::Access::queue(std::move(handle));
}

std::string to_string(SessionId id) { return fmt::format("{:016x}", id.value); }

Result<SessionId> parse_session_id(std::string_view text) {
  SessionId id;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), id.value, 16);
  if (text.size() != 16 || error != std::errc() || end != text.data() + text.size()) {
    return Error(errc::invalid_argument,
                 engine::in_quotes(text) + " is not a session id, which has 16 hexadecimal digits");
  }
  return id;
}

}  // namespace peerq
