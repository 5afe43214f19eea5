#include "node/routing/session_keeper.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "node/replies.hpp"
#include "peerq/engine/queue/sessions.hpp"

namespace peerq::node {
namespace {

using SessionVerb = SessionRequest::Verb;

/// How long a home waits to learn of a session. Replication takes far less.
constexpr auto session_patience = std::chrono::seconds(1);

}  // namespace

void SessionKeeper::admit(const std::shared_ptr<SessionRequest>& request) {
  Results& results = context_.results;
  ShardRunner& shard = shards_[request->shard];
  const Replica& replica = shard.replica;
  if (context_.is_clustered() && replica.group == nullptr)
    return results.finish(request);  // see `open_at_home`
  // A session's rows end where those of the next id begin.
  if (request->session.value == ~std::uint64_t{0})
    return results.finish(request,
                          Error(errc::invalid_argument, "the session id ffffffffffffffff is reserved"));
  if (results.refuse(request, access_.check_exists(*request))) return;
  const auto open = replica.queues->session(request->session);
  if (open && open->principal != request->origin.principal && !PEERQ_PLANTED(foreign_session_accepted)) {
    const Error foreign = engine::foreign_session();
    return results.finish(request, explain_reply(foreign.code, foreign.detail));
  }
  if (request->verb == SessionVerb::close) sessions_.erase(request->session);
  // The memory shard starts without sessions, so one that this process has not seen is opened there.
  const auto found = sessions_.find(request->session);
  const bool is_known = found != sessions_.end() && found->second.shards[replica.id.value].is_open;
  if (request->verb == SessionVerb::keep && replica.persistence == Persistence::memory && !is_known) {
    request->verb = SessionVerb::open;
    if (const auto row = shards_.data().queues->session(request->session)) request->idle_ms = row->idle_ms;
  }
  if (request->verb != SessionVerb::open || !results.refuse(request, replica.check_room(0)))
    shard.intake.push(request);
}

/// A shard that has the session answers `keep` with `outcome_unknown`, because it remembers no request 0.
void SessionKeeper::applied(const std::shared_ptr<SessionRequest>& request) {
  const errc code = request->reply.code;
  if (code != errc::ok && !(request->verb == SessionVerb::keep && code == errc::outcome_unknown))
    return context_.results.finish(request, explain_reply(code, request->reply.detail));
  if (request->verb != SessionVerb::close)
    note_open(request->shard, request->session, request->origin.principal);
  context_.results.finish(request);
}

void SessionKeeper::note_open(ShardId shard, SessionId session, PrincipalId principal) {
  if (sessions_.size() >= limits::sessions_max && !sessions_.contains(session)) {
    std::erase_if(sessions_, [this](const auto& one) {
      const Use& use = one.second;
      return std::ranges::all_of(use.shards,
                                 [&](const OnShard& on) { return on.touched_at + use.idle < context_.now; });
    });
  }
  Use& use = sessions_[session];
  use.principal = principal;
  use.shards.resize(shards_.size());
  const ShardId decider = context_.is_clustered() ? data_shard : shard;
  if (const auto row = shards_[decider].replica.queues->session(session))
    use.idle = Milliseconds(row->idle_ms);
  use.shards[shard.value] = use.shards[decider.value] = {true, context_.now};
}

/// Each other shard gets an entry ten times within the idle time.
void SessionKeeper::touch(const Request& request) {
  const auto found = sessions_.find(request.origin.session);
  if (found == sessions_.end() || found->second.principal != request.origin.principal) return;
  Use& use = found->second;
  use.shards[request.shard.value].touched_at = context_.now;
  for (ShardRunner& shard : shards_) {
    OnShard& on = use.shards[shard.replica.id.value];
    if (!on.is_open || shard.replica.id == request.shard || on.touched_at + use.idle / 10 > context_.now)
      continue;
    on.touched_at = context_.now;
    if (!shard.replica.is_stopped()) propose(shard, SessionVerb::keep, found->first, use.principal);
  }
}

/// A session that the data shard does not know in time has ended, and the engine says so.
bool SessionKeeper::open_at_home(Request& request) {
  const SessionId session = request.origin.session;
  if (session == SessionId()) return true;
  ShardRunner& shard = shards_[request.shard];
  if (const auto open = shard.replica.queues->session(session)) {
    if (!sessions_.contains(session))
      note_open(request.shard, session, open->principal);  // from an earlier run
    return true;
  }
  if (const auto known = shards_.data().queues->session(session)) {
    propose(shard, SessionVerb::open, session, known->principal);
    return true;
  }
  if (request.session_known_by == SteadyTime()) request.session_known_by = context_.now + session_patience;
  if (request.session_known_by <= context_.now) return true;
  context_.note_deadline(request.session_known_by);
  return false;
}

void SessionKeeper::close_at_home(SessionId session) {
  sessions_.erase(session);
  for (ShardRunner& shard : shards_) {
    if (shard.replica.group != nullptr || shard.has_stopped()) continue;
    if (const auto open = shard.replica.queues->session(session))
      propose(shard, SessionVerb::close, session, open->principal);
  }
}

void SessionKeeper::propose(ShardRunner& shard, SessionVerb verb, SessionId session, PrincipalId principal) {
  auto request = std::make_shared<SessionRequest>();
  request->shard = shard.replica.id;
  request->verb = verb;
  request->session = session;
  request->idle_ms = limits::session_idle_max.count();  // only `close_at_home` ends what is opened here
  request->origin.principal = principal;
  shard.intake.push(std::move(request));
}

}  // namespace peerq::node
