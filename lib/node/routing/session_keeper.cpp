// Sessions as the core sees them (S18): which request was answered before, and keeping a session alive on the
// shards that its requests do not touch.

#include <algorithm>

#include "node/commands.hpp"
#include "node/core.hpp"
#include "node/stored_details.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/sessions.hpp"

namespace peerq::node {

/// Its outcome is known: it must be proposed at once and changes nothing, whatever is full or empty (S60).
bool Core::was_answered(const Shard& shard, const Request& request) {
  return request.origin.session.value != 0 && shard.queues->remembers(request.origin);
}

/// A request that came again under the number of another has that one's reply, which may make no sense here.
Error Core::check_repeated(const Request& request) {
  if (request.origin.session.value == 0 || request.reply.code != errc::ok) return {};
  if (request.reply.items.size() == items_of(request) && are_asked_for(request, request.reply.grants))
    return {};
  if (request.in_order) return {errc::timeout, "a later send of this client reached the queue first"};
  return {errc::invalid_argument,
          "request " + std::to_string(request.origin.sequence) +
              " of this session was already used for a different call; use a new number"};
}

void Core::admit_session(const std::shared_ptr<Request>& request, Shard& shard) {
  auto& wanted = static_cast<SessionRequest&>(*request);
  const PrincipalId principal = request->origin.principal;
  // In a cluster a shard that is one peer's own hears of a session with its first request there.
  const bool has_queues = shard.group != nullptr || this->shard(data_shard).group == nullptr;
  if (!has_queues) return finish(request);
  // What a session has ends in the tables where that of the next id begins.
  if (wanted.session.value == ~std::uint64_t{0}) {
    return finish(request, Error(errc::invalid_argument, "the session id ffffffffffffffff is reserved"));
  }
  if (principal.value != 0 && permissions_->find(principal) == nullptr) {
    return finish(request, Error(errc::permission_denied, "the logged-in user was removed"));
  }
  const auto open = shard.queues->session(wanted.session);
  if (open && open->principal != principal && !PEERQ_PLANTED(foreign_session_accepted)) {
    const Error foreign = engine::foreign_session();
    return finish(request, explain_reply(foreign.code, foreign.detail));
  }
  if (wanted.verb == SessionRequest::Verb::close) {
    sessions_.erase(wanted.session);
    return push_pending(shard, request, command_bytes);
  }
  // The memory shard begins without sessions: one that this process has not seen yet was never there.
  const auto found = sessions_.find(wanted.session);
  const bool known = found != sessions_.end() && (found->second.open >> shard.id.value & 1U) != 0;
  if (wanted.verb == SessionRequest::Verb::keep && shard.keep == Keep::memory && !known) {
    wanted.verb = SessionRequest::Verb::open;
    if (const auto row = this->shard(data_shard).queues->session(wanted.session))
      wanted.idle_ms = row->idle_ms;
  }
  if (wanted.verb == SessionRequest::Verb::open) {
    if (Error error = check_room(shard, 0); error.code != errc::ok) return finish(request, std::move(error));
  }
  push_pending(shard, request, command_bytes);
}

/// The session is open on this shard. Of too many, those that have ended by now are forgotten. In a cluster
/// it ends with that of the data shard, where it is to be kept alive too.
void Core::note_session(const Shard& shard, SessionId session, PrincipalId principal) {
  if (sessions_.size() >= limits::sessions_max && !sessions_.contains(session)) {
    const auto has_ended = [this](const auto& entry) {
      const auto& touched = entry.second.touched;
      return std::all_of(touched.begin(), touched.end(),
                         [&](SteadyTime at) { return at + entry.second.idle < now_; });
    };
    std::erase_if(sessions_, has_ended);
  }
  SessionUse& use = sessions_[session];
  use.principal = principal;
  const Shard& keeper = homes_ != nullptr ? this->shard(data_shard) : shard;
  if (const auto row = keeper.queues->session(session)) use.idle = Milliseconds(row->idle_ms);
  for (const ShardId id : {shard.id, keeper.id}) {
    use.open |= 1U << id.value;
    use.touched[id.value] = now_;
  }
}

/// What `keep` is answered by a shard that has the session is that it does not know this request.
void Core::session_applied(const Shard& shard, const std::shared_ptr<SessionRequest>& request) {
  using Verb = SessionRequest::Verb;
  const errc code = request->reply.code;
  const bool kept = request->verb == Verb::keep && code == errc::outcome_unknown;
  if (code != errc::ok && !kept) return finish(request, explain_reply(code, request->reply.detail));
  if (request->verb != Verb::close) note_session(shard, request->session, request->origin.principal);
  finish(request);
}

/// A request keeps its session alive on its own shard; on the others that takes an entry ten times in the
/// time after which it would end.
void Core::touch_session(const Request& request) {
  const auto found = sessions_.find(request.origin.session);
  if (found == sessions_.end()) return;
  SessionUse& use = found->second;
  if (use.principal != request.origin.principal) return;  // the engine refuses it
  use.touched[request.shard.value] = now_;
  for (const ShardId id : {data_shard, interval_shard, memory_shard}) {
    const bool open = (use.open >> id.value & 1U) != 0;
    if (!open || id == request.shard || use.touched[id.value] + use.idle / 10 > now_) continue;
    use.touched[id.value] = now_;
    Shard& other = shard(id);
    if (other.is_stopped()) continue;
    auto keep = std::make_shared<SessionRequest>();
    keep->shard = id;
    keep->session = request.origin.session;
    keep->verb = SessionRequest::Verb::keep;
    keep->origin.principal = request.origin.principal;
    push_pending(other, std::move(keep), command_bytes);
  }
}

}  // namespace peerq::node
