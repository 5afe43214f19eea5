#include "node/loop/admission/session_keeper.hpp"

#include <algorithm>
#include <cstdint>

#include "call/replies.hpp"
#include "peerq/engine/queue/sessions.hpp"

namespace peerq::node {
namespace {

using SessionVerb = SessionRequest::Verb;

bool is_past_idle_time(const SessionUse& use, SteadyTime now) { return use.touched_at + use.info.idle < now; }

/// Checks that the disk budget allows another session. Sessions that are past their idle time do not count,
/// although `shard.sessions` may still list them. That happens in two cases:
/// - The timers that end sessions are paused, because the last log space is reserved for a purge.
/// - The shard has installed a snapshot, which does not say which sessions have ended.
Error check_room_for_session(const ShardRunner& shard) {
  if (shard.replica.check_budget(Growth::sessions, shard.sessions.size()) == errc::ok) return {};
  const auto is_in_use = [now = shard.services.context.now](const auto& one) {
    return !is_past_idle_time(one.second, now);
  };
  const auto in_use = static_cast<std::uint64_t>(std::ranges::count_if(shard.sessions, is_in_use));
  return shard.replica.check_budget(Growth::sessions, in_use);
}

void remember_session(ShardRunner& shard, SessionId session, const SessionInfo& info, SteadyTime touched_at) {
  if (shard.sessions.size() >= limits::sessions_max && !shard.sessions.contains(session)) {
    std::erase_if(shard.sessions, [now = shard.services.context.now](const auto& one) {
      return is_past_idle_time(one.second, now);
    });
  }
  shard.sessions[session] = {info, touched_at};
}

/// Refreshes a session that was used on another shard. Each refresh costs a log entry, so there are at most
/// ten refreshes within the session's idle time.
void refresh_session(ShardRunner& shard, SessionId session, const SessionInfo& info) {
  const Context& context = shard.services.context;
  const auto found = shard.sessions.find(session);
  if (found == shard.sessions.end() || found->second.touched_at + info.idle / 10 > context.now) return;
  found->second.touched_at = context.now;
  if (!shard.replica.is_stopped()) propose_session(shard, SessionVerb::keep, session, info.principal);
}

}  // namespace

void propose_session(ShardRunner& shard, SessionVerb verb, SessionId session, PrincipalId principal) {
  auto request = std::make_shared<SessionRequest>();
  request->shard = shard.replica.id;
  request->verb = verb;
  request->session = session;
  request->idle_ms = limits::session_idle_max.count();
  request->origin.principal = principal;
  shard.intake.push(std::move(request));
}

void SessionKeeper::admit(const std::shared_ptr<SessionRequest>& request) {
  Results& results = context_.results;
  const Replica& replica = shard_.replica;
  if (copies_sessions(shard_)) return results.finish(request);  // `SessionCopier` opens a copy on demand
  // The highest id is reserved. The key range of a session's rows is bounded by the next higher id, which
  // would overflow.
  if (request->session.value == ~std::uint64_t{0})
    return results.finish(request,
                          Error(errc::invalid_argument, "the session id ffffffffffffffff is reserved"));
  if (results.refuse(request, shard_.access.check_exists(*request))) return;
  const auto open = replica.queues->session(request->session);
  if (open && open->principal != request->origin.principal && !PEERQ_PLANTED(foreign_session_accepted)) {
    const Error foreign = engine::foreign_session();
    return results.finish(request, explain_reply(foreign.code, foreign.detail));
  }
  if (request->verb == SessionVerb::close) shard_.sessions.erase(request->session);
  // The memory shard starts without sessions. If it gets a `keep` request for a session that it has not seen
  // since the process started, it opens that session.
  if (request->verb == SessionVerb::keep && replica.persistence == Persistence::memory &&
      !shard_.sessions.contains(request->session)) {
    request->verb = SessionVerb::open;
    if (const auto* known = shard_.view[data_shard].sessions.find(request->session))
      request->idle_ms = known->idle.count();
  }
  // A full disk alone is no reason to refuse a session, because a client needs a session to purge a queue.
  if (request->verb != SessionVerb::open || !results.refuse(request, check_room_for_session(shard_)))
    shard_.intake.push(request);
}

/// For a `keep` request, the reply code `outcome_unknown` means success. A `keep` is logged with the sequence
/// number 0, for which a session never stores a reply. If the session exists, the engine therefore treats the
/// `keep` as a retry whose stored reply is gone, and answers with `outcome_unknown`.
void SessionKeeper::applied(const std::shared_ptr<SessionRequest>& request) {
  const errc code = request->reply.code;
  if (code != errc::ok && !(request->verb == SessionVerb::keep && code == errc::outcome_unknown))
    return context_.results.finish(request, explain_reply(code, request->reply.detail));
  if (request->verb != SessionVerb::close && !copies_sessions(shard_))
    note_open(request->session, request->origin.principal);
  context_.results.finish(request);
}

void SessionKeeper::note_open(SessionId session, PrincipalId principal) {
  SessionInfo info{principal, limits::session_idle_default};
  if (context_.is_clustered()) {
    if (const auto* known = shard_.view[data_shard].sessions.find(session)) info.idle = known->idle;
  } else if (const auto row = shard_.replica.queues->session(session)) {
    info.idle = Milliseconds(row->idle_ms);
  }
  remember_session(shard_, session, info, context_.now);
}

/// The other shards are notified at most 100 times within the session's idle time.
void SessionKeeper::touch(const Request& request) {
  const auto found = shard_.sessions.find(request.origin.session);
  if (found == shard_.sessions.end() || found->second.info.principal != request.origin.principal) return;
  SessionUse& use = found->second;
  use.touched_at = context_.now;
  if (context_.is_clustered()) return;
  if (use.announced_at != SteadyTime() && use.announced_at + use.info.idle / 100 > context_.now) return;
  use.announced_at = context_.now;
  for (ShardId other = data_shard; other.value < shard_.view.shards(); ++other.value) {
    if (other == shard_.replica.id) continue;
    shard_.tell(other, [session = found->first, info = use.info](ShardRunner& shard) {
      refresh_session(shard, session, info);
    });
  }
}

}  // namespace peerq::node
