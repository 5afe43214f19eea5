#include "node/admission/session_mirror.hpp"

#include <algorithm>
#include <chrono>
#include <memory>

#include "call/retries.hpp"
#include "node/admission/session_keeper.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::node {
namespace {

constexpr auto root_call_timeout = std::chrono::seconds(5);
/// The least time between two sweeps, each of which visits every session.
constexpr auto sweep_spacing = std::chrono::milliseconds(50);
/// How often the root is asked about a session that this peer's copy has never had.
constexpr auto doubt_interval = std::chrono::seconds(2);
/// A session's timer in this shard only limits how long a forgotten row stays.
constexpr auto refresh_interval = limits::session_idle_max / 8;

}  // namespace

bool SessionMirror::admit(const RequestPointer& request) {
  const Key key{request->origin.session, request->origin.principal};
  if (key.first == SessionId()) return true;
  const auto open = open_.find(key.first);
  if (open == open_.end() || waiting_.contains(key)) {
    const auto [waiting, is_new] = waiting_.try_emplace(key);
    waiting->second.requests.push_back(request);
    if (is_new) {
      waiting_order_.push_back(key);
      keep_at_root(key);
    }
    return false;
  }
  Use& use = open->second;
  // The shortest idle time spares most requests the lookup.
  if (use.principal != key.second || context_.now < use.kept_at + limits::session_idle_min / 10) return true;
  const SessionInfo* const known = shard_.view.sessions().find(key.first);
  if (known == nullptr || context_.now < use.kept_at + known->idle / 10) return true;
  use.kept_at = context_.now;
  keep_at_root(key);
  return true;
}

void SessionMirror::keep_at_root(Key key) {
  const auto request = std::make_shared<SessionRequest>();
  request->shard = data_shard;
  request->verb = SessionRequest::Verb::keep;
  request->session = key.first;
  request->origin.principal = key.second;
  request->deadline = context_.now + root_call_timeout;
  // Only a question that was asked while the session was not open here may open it.
  const bool opens = !open_.contains(key.first);
  shard_.call(request, [this, key, opens, resets = resets_](const Request& ended) {
    if (resets != resets_) return;
    if (opens) return answered(key, PEERQ_PLANTED(session_reopened) ? Error() : ended.error);
    if (ended.error == errc::session_expired && open_.erase(key.first) != 0)
      propose_session(shard_, SessionRequest::Verb::close, key.first, key.second);
  });
}

void SessionMirror::answered(Key key, const Error& error) {
  const Use use{.principal = key.second, .kept_at = context_.now, .refreshed_at = context_.now};
  if (error == errc::ok && !shard_.replica.is_stopped() && open_.try_emplace(key.first, use).second) {
    propose_session(shard_, SessionRequest::Verb::open, key.first, key.second);
    sweep_at_ = std::min(sweep_at_, context_.now + sweep_spacing);
  }
  Waiting& waiting = waiting_.at(key);
  const auto has_time = [this](const RequestPointer& request) { return request->deadline > context_.now; };
  // It keeps its position while it asks again. If another user's request has opened it, there is no need to.
  if (is_unanswered(error) && !shard_.replica.is_stopped() && !open_.contains(key.first)) {
    for (const RequestPointer& request : std::exchange(waiting.requests, {}))
      has_time(request) ? waiting.requests.push_back(request)
                        : context_.results.finish(request, errc::no_quorum);
    if (!waiting.requests.empty()) return keep_at_root(key);
  }
  waiting.answer = error;
  release_answered();
}

void SessionMirror::release_answered() {
  for (; !waiting_order_.empty() && waiting_.at(waiting_order_.front()).answer; waiting_order_.pop_front()) {
    const auto waiting = waiting_.extract(waiting_order_.front());
    const Error& error = *waiting.mapped().answer;
    const bool is_refused = error != errc::ok && !is_unanswered(error);
    for (const RequestPointer& request : waiting.mapped().requests) {
      if (is_refused || shard_.replica.is_stopped()) {
        context_.results.finish(request, is_refused ? error : shard_.replica.stopped);
      } else if (request->deadline <= context_.now) {
        context_.results.finish(request, error == errc::ok ? errc::timeout : errc::no_quorum);
      } else {
        context_.results.hand_back(Results::Next::route, request);
      }
    }
  }
}

void SessionMirror::resume() {
  for (const SessionId session : shard_.replica.queues->sessions()) {
    if (const auto row = shard_.replica.queues->session(session))
      open_.emplace(session, Use{.principal = row->principal, .kept_at = {}, .refreshed_at = {}});
  }
  sweep_at_ = context_.now;
}

void SessionMirror::reset() {
  ++resets_;
  open_.clear();
  sweep_at_ = SteadyTime::never();
  for (const Key& key : std::exchange(waiting_order_, {})) {
    for (const RequestPointer& request : waiting_.at(key).requests)
      context_.results.hand_back(Results::Next::route, request);
  }
  waiting_.clear();
}

void SessionMirror::poll() {
  if (!open_.empty() && !swept_.is_copy_of(shard_.view.sessions()))
    sweep_at_ = std::min(sweep_at_, swept_at_ + sweep_spacing);
  if (sweep_at_ > context_.now) return;
  sweep_at_ = SteadyTime::never();
  if (!shard_.replica.is_stopped()) sweep();
}

void SessionMirror::sweep() {
  swept_ = shard_.view.sessions();
  swept_at_ = context_.now;
  // A root that has stopped here may have lost its list.
  const bool is_root_sound = !shard_.view.root_data().role.is_stopped();
  for (auto at = open_.begin(); at != open_.end();) {
    auto& [session, use] = *at;
    const bool is_in_root = swept_.contains(session);
    if (!is_in_root && use.was_in_root && is_root_sound) {
      propose_session(shard_, SessionRequest::Verb::close, session, use.principal);
      at = open_.erase(at);
      continue;
    }
    use.was_in_root = is_in_root;
    if (!is_in_root && use.kept_at + doubt_interval <= context_.now) {
      use.kept_at = context_.now;
      keep_at_root({session, use.principal});
    }
    if (use.refreshed_at == SteadyTime() || use.refreshed_at + refresh_interval <= context_.now) {
      use.refreshed_at = context_.now;
      propose_session(shard_, SessionRequest::Verb::keep, session, use.principal);
    }
    sweep_at_ =
        std::min(sweep_at_, is_in_root ? use.refreshed_at + refresh_interval : use.kept_at + doubt_interval);
    ++at;
  }
}

}  // namespace peerq::node
