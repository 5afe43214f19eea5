#include "node/loop/admission/session_copier.hpp"

#include <algorithm>
#include <chrono>
#include <memory>

#include "call/retries.hpp"
#include "node/loop/admission/session_keeper.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::node {
namespace {

constexpr auto root_call_timeout = std::chrono::seconds(5);
/// How long a home shard (a peer's `interval` or `memory` shard) waits for a session to appear in this peer's
/// replica of the root (the main store). Replication normally takes far less time.
constexpr auto session_patience = std::chrono::seconds(1);
/// The minimum time between two sweeps. A sweep is costly, because it checks every open copy against the
/// root's sessions.
constexpr auto sweep_spacing = std::chrono::milliseconds(50);
constexpr std::size_t sweep_commands_max = 1'000;
/// How often the root's leader is asked about a session that this peer's replica of the root has never had.
constexpr auto doubt_interval = std::chrono::seconds(2);
/// How often a copy's idle timer is restarted. Normally a copy is closed when its session ends at the root.
/// The idle timer only ensures that a copy which was never closed expires in the end.
constexpr auto refresh_interval = limits::session_idle_max / 8;

}  // namespace

SessionCopier::SessionCopier(ShardRunner& shard, SendSequencer& sequencer)
    : shard_(shard),
      context_(shard.services.context),
      sequencer_(sequencer),
      asks_leader_(context_.is_spread()) {
  shard.services.storage.waiting_bytes.watch(shard.replica.id, waiting_bytes_);
}

bool SessionCopier::admit(const RequestPointer& request) {
  const Key key{request->origin.session, request->origin.principal};
  if (key.first == SessionId() || request->kind == Kind::session) return true;
  auto found = open_.find(key.first);
  if (found != open_.end() && !swept_.is_copy_of(shard_.view.sessions()) &&
      has_ended(key.first, found->second)) {
    propose_session(shard_, SessionRequest::Verb::close, key.first, found->second.principal);
    open_.erase(found);
    return true;  // the request follows the close in the log, so the engine will refuse it
  }
  if (found == open_.end() || waiting_.contains(key)) return await_opening(key, request);
  Use& use = found->second;
  // Ask the root to keep the session alive, at most once in each tenth of the session's idle timeout. Test
  // against the shortest possible timeout first, so that most requests need no lookup of the session.
  if (use.principal != key.second || context_.now < use.kept_at + limits::session_idle_min / 10) return true;
  const SessionInfo* const known = shard_.view.sessions().find(key.first);
  if (known == nullptr || context_.now < use.kept_at + known->idle / 10) return true;
  use.kept_at = context_.now;
  keep_at_root(key);
  return true;
}

/// Handles a request whose session is not open in this shard yet. Returns true if the request can proceed at
/// once. Otherwise the request waits or has been refused.
bool SessionCopier::await_opening(Key key, const RequestPointer& request) {
  if (!asks_leader_ && !waiting_.contains(key) && open_if_known(key.first)) return admit(request);
  if (sends_messages(*request) && context_.results.refuse(request, sequencer_.check_waiting(*request)))
    return false;
  const auto [waiting, is_new] = waiting_.try_emplace(key);
  waiting_bytes_ += sent_bytes_of(*request);
  request->move_to(Stage::unopened);
  sequencer_.note_detour(*request);
  waiting->second.requests.push_back(request);
  if (!is_new) return false;
  waiting_order_.push_back(key);
  waiting->second.known_by = context_.now + session_patience;
  if (asks_leader_) {
    keep_at_root(key);
  } else {
    context_.note_deadline(waiting->second.known_by);
  }
  return false;
}

/// Opens a copy of the session if this peer's replica of the root has the session. Returns whether the copy
/// is open. Only a home shard calls this. The copy belongs to the session's owner, so the engine refuses the
/// requests of any other user.
bool SessionCopier::open_if_known(SessionId session) {
  const SessionInfo* const known = shard_.view.sessions().find(session);
  if (known != nullptr) open({session, known->principal}, true);
  return open_.contains(session);
}

/// Opens a copy of the session. `is_in_root` is true if this peer's replica of the root has the session, and
/// false if the root's leader has just confirmed the session instead.
void SessionCopier::open(Key key, bool is_in_root) {
  const Use use{.principal = key.second,
                .was_in_root = is_in_root,
                .kept_at = is_in_root ? SteadyTime() : context_.now,
                .refreshed_at = context_.now};
  if (shard_.replica.is_stopped() || !open_.try_emplace(key.first, use).second) return;
  propose_session(shard_, SessionRequest::Verb::open, key.first, key.second);
  sweep_at_ = std::min(sweep_at_, context_.now + sweep_spacing);
}

/// Returns whether the session has certainly ended: this peer's replica of the root once had it, and now
/// lacks it. A replica that is loading or has stopped proves nothing, because its list of sessions may be
/// incomplete.
///
/// `was_in_root` records that the replica once had the session, but a restart loses this flag. A home shard
/// can do without it, because such a shard only ever copies sessions that the replica has. After a restart,
/// the shard waits until the replica has reapplied everything that it had before (`covers_state`). Any
/// session that is still missing at that point has ended.
bool SessionCopier::has_ended(SessionId session, const Use& use) const {
  const Role& root = shard_.view.root_data().role;
  if (shard_.view.root_data().is_loading) return false;
  const bool was_in_root = use.was_in_root || (!asks_leader_ && root.covers_state);
  return was_in_root && !root.is_stopped() && !shard_.view.sessions().contains(session);
}

void SessionCopier::stop_waiting(Request& request) {
  request.move_to(Stage::fresh);
  sequencer_.note_detour_ended(request);
  waiting_bytes_ -= sent_bytes_of(request);
}

void SessionCopier::cancel(const RequestPointer& request) {
  const auto removed =
      std::erase(waiting_.at({request->origin.session, request->origin.principal}).requests, request);
  PEERQ_ASSERT(removed == 1);
  stop_waiting(*request);
  context_.results.finish(request, errc::cancelled);
}

bool SessionCopier::holds_owed_call() const {
  const auto is_owed = [](const RequestPointer& request) { return is_owed_at_close(*request); };
  return std::ranges::any_of(
      waiting_, [&](const auto& one) { return std::ranges::any_of(one.second.requests, is_owed); });
}

std::size_t SessionCopier::expire() {
  std::size_t examined = 0;
  for (auto& [key, waiting] : waiting_) {
    examined += waiting.requests.size();
    if (!asks_leader_ && waiting.known_by > context_.now) context_.note_deadline(waiting.known_by);
    for (const RequestPointer& request : std::exchange(waiting.requests, {})) {
      if (request->deadline <= context_.now) {
        stop_waiting(*request);
        context_.results.finish(request, errc::no_quorum);
        continue;
      }
      context_.note_deadline(request->deadline);
      waiting.requests.push_back(request);
    }
  }
  return examined;
}

void SessionCopier::keep_at_root(Key key) {
  const auto request = std::make_shared<SessionRequest>();
  request->shard = data_shard;
  request->verb = SessionRequest::Verb::keep;
  request->session = key.first;
  request->origin.principal = key.second;
  request->deadline = context_.now + root_call_timeout;
  // If a copy is already open, this request only keeps the session alive, and its answer must never open a
  // copy. The copy could be closed while the answer is in transit, and must then stay closed.
  const bool opens = !open_.contains(key.first);
  PEERQ_ASSERT(asks_leader_ || !opens);
  shard_.call(request, [this, key, opens, resets = resets_](const Request& ended) {
    if (resets != resets_) return;
    if (opens) return answered(key, PEERQ_PLANTED(session_reopened) ? Error() : ended.error);
    if (asks_leader_ && ended.error == errc::session_expired && open_.erase(key.first) != 0)
      propose_session(shard_, SessionRequest::Verb::close, key.first, key.second);
  });
}

void SessionCopier::answered(Key key, const Error& error) {
  if (error == errc::ok) open(key, false);
  Waiting& waiting = waiting_.at(key);
  // If no leader answered, ask again. The session keeps its position in `waiting_order_`. Do not ask again if
  // the copy is open by now. That can happen because `waiting_` has a separate entry for each user who names
  // the session.
  if (is_unanswered(error) && !waiting.requests.empty() && !shard_.replica.is_stopped() &&
      !open_.contains(key.first))
    return keep_at_root(key);
  waiting.answer = error;
  release_answered();
}

/// Releases the waiting requests of each session for which the root's answer is known. A spread shard stops
/// at the first session without an answer, so that sends stay in order (see `waiting_order_`). A home shard
/// skips such a session, because a session that it never finds must not delay the others.
void SessionCopier::release_answered() {
  for (auto at = waiting_order_.begin(); at != waiting_order_.end();) {
    if (!waiting_.at(*at).answer) {
      if (asks_leader_) return;
      ++at;
      continue;
    }
    const Waiting waiting = std::move(waiting_.extract(*at).mapped());
    at = waiting_order_.erase(at);
    for (const RequestPointer& request : waiting.requests) release(request, *waiting.answer);
  }
}

void SessionCopier::release(const RequestPointer& request, const Error& answer) {
  stop_waiting(*request);
  const bool is_refused = answer != errc::ok && !is_unanswered(answer);
  if (is_refused || shard_.replica.is_stopped()) {
    context_.results.finish(request, is_refused ? answer : shard_.replica.stopped);
  } else if (request->deadline <= context_.now) {
    context_.results.finish(request, answer == errc::ok ? errc::timeout : errc::no_quorum);
  } else {
    context_.results.hand_back(Results::Next::route, request);
  }
}

void SessionCopier::resume() {
  if (shard_.replica.is_stopped()) return;
  shard_.scans.start(Scan::session_copies, [this, after = SessionId()]() mutable {
    const auto page = shard_.replica.queues->sessions(after, scan_slice);
    for (const SessionId session : page) {
      after = session;
      if (const auto row = shard_.replica.queues->session(session))
        open_.emplace(session, Use{.principal = row->principal, .kept_at = {}, .refreshed_at = {}});
    }
    if (page.size() == scan_slice) return ScanProgress::unfinished;
    if (!open_.empty()) sweep_at_ = context_.now;
    return ScanProgress::finished;
  });
}

void SessionCopier::reset() {
  ++resets_;
  shard_.scans.cancel(Scan::session_copies);
  open_.clear();
  sweep_at_ = SteadyTime::never();
  for (const Key& key : std::exchange(waiting_order_, {})) {
    for (const RequestPointer& request : waiting_.at(key).requests) {
      stop_waiting(*request);
      context_.results.hand_back(Results::Next::route, request);
    }
  }
  waiting_.clear();
}

/// Looks up each awaited session in this peer's replica of the root. Releases the session's requests if the
/// session is found, and refuses them once `known_by` has passed. Only a home shard calls this.
void SessionCopier::poll_waiting() {
  for (auto& [key, waiting] : waiting_) {
    if (waiting.answer) continue;
    if (open_if_known(key.first)) {
      waiting.answer = Error();
    } else if (shard_.view.root_data().is_loading) {
      waiting.known_by = context_.now + session_patience;
      context_.note_deadline(waiting.known_by);
    } else if (waiting.known_by <= context_.now) {
      waiting.answer = errc::session_expired;
    }
  }
  release_answered();
}

void SessionCopier::poll() {
  if (!asks_leader_ && !waiting_.empty()) poll_waiting();
  if (!open_.empty() && !swept_.is_copy_of(shard_.view.sessions()))
    sweep_at_ = std::min(sweep_at_, swept_at_ + sweep_spacing);
  if (sweep_at_ > context_.now) return;
  sweep_at_ = SteadyTime::never();
  if (!shard_.replica.is_stopped()) sweep();
}

void SessionCopier::sweep() {
  swept_ = shard_.view.sessions();
  swept_at_ = context_.now;
  const std::size_t pending_before = shard_.intake.pending.size();
  for (auto at = open_.begin(); at != open_.end();) {
    // Limit the commands of one sweep, because each command reads its session's rows when it is applied.
    if (shard_.intake.pending.size() >= pending_before + sweep_commands_max) {
      sweep_at_ = context_.now + sweep_spacing;
      return;
    }
    auto& [session, use] = *at;
    const bool is_in_root = swept_.contains(session);
    if (has_ended(session, use)) {
      propose_session(shard_, SessionRequest::Verb::close, session, use.principal);
      at = open_.erase(at);
      continue;
    }
    use.was_in_root = is_in_root;
    if (!is_in_root && use.kept_at + doubt_interval <= context_.now) {
      use.kept_at = context_.now;
      if (asks_leader_) keep_at_root({session, use.principal});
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
