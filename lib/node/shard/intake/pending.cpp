#include "node/shard/intake/pending.hpp"

#include <algorithm>
#include <utility>

#include "call/inline.hpp"

namespace peerq::node {

void Pending::Sources::add(std::uint64_t source, const Line& line) {
  if (source == 0) return;
  if (last_positions_.size() > 2 * line.size())
    std::erase_if(last_positions_, [&line](const auto& one) { return one.second < line.front(); });
  last_positions_[source] = line.back();
}

bool Pending::Sources::contains(std::uint64_t source, const Line& line) const {
  const auto found = last_positions_.find(source);
  return found != last_positions_.end() && found->second >= line.front();
}

/// Returns whether `request` must not overtake `backlog`, which belongs to `queue`.
///
/// A delete must not overtake a send of the same caller. The send may carry the result of processing the
/// deleted message, so a crash between the two could lose both the message and its result.
///
/// The requests of a session also keep their order. A session remembers only its latest request numbers
/// (S18), so the engine would refuse a request that too many later ones have overtaken. This rule is not
/// needed if the client library chooses the numbers (`in_order`), because the library limits how far a new
/// number can be ahead of an unanswered one.
bool Pending::must_follow(const Request& request, QueueId queue, const Backlog& backlog) {
  if (!request.in_order && backlog.sessions.contains(request.origin.session.value, backlog.line)) return true;
  if (request.kind == Kind::send || request.kind == Kind::receive) return false;
  if (backlog.callers.contains(request.caller, backlog.line)) return true;
  if (const auto* session = request.as<SessionRequest>())
    return session->verb == SessionRequest::Verb::close &&
           backlog.sessions.contains(session->session.value, backlog.line);
  if (const auto* transact = request.as<TransactRequest>())
    return std::ranges::contains(transact->parts, queue, &TransactRequest::Part::queue);
  return request.kind == Kind::command && (request.queue == queue || request.queue == QueueId());
}

/// Returns the key of the longest backlog that the request must follow and may join, or `Key()` if there is
/// none.
Pending::Key Pending::backlog_to_join(const Request& request) const {
  if (request.kind != Kind::settle && request.kind != Kind::receive) return {};
  Key longest;
  std::size_t length = 0;
  for (const auto& [key, backlog] : backlogs_) {
    if (backlog.line.size() <= length || !must_follow(request, key.first, backlog)) continue;
    longest = key;
    length = backlog.line.size();
  }
  return longest;
}

void Pending::hurry_backlogs_before(const Request& request, Key except) {
  for (auto at = backlogs_.begin(); at != backlogs_.end();) {
    const auto& [key, backlog] = *at;
    if (key == except || !must_follow(request, key.first, backlog)) {
      ++at;
      continue;
    }
    for (const std::uint64_t position : backlog.line) prompt_.append() = position;
    at = backlogs_.erase(at);
  }
}

void Pending::push(RequestPointer request, std::size_t bytes) {
  if (has_backlogs()) return push_beside_backlogs(std::move(request), bytes);
  add(prompt_, std::move(request), bytes);
}

[[gnu::noinline]] void Pending::push_beside_backlogs(RequestPointer&& request, std::size_t bytes) {
  PEERQ_ASSERT(request->kind != Kind::send || !has_backlog(request->queue));  // S61
  const Key key = backlog_to_join(*request);
  hurry_backlogs_before(*request, key);
  if (key != Key()) return add_to_backlog(key, std::move(request), bytes);
  add(prompt_, std::move(request), bytes);
}

[[gnu::noinline]] void Pending::push_backlog(RequestPointer request, std::size_t bytes) {
  const Key key{request->queue, Content::sends};
  // A send may overtake the backlogs of other queues, unless it belongs to a session whose request numbers
  // the application chooses (see `must_follow`). Only such a send needs to search the other backlogs.
  if (request->origin.session != SessionId() && !request->in_order) hurry_backlogs_before(*request, key);
  add_to_backlog(key, std::move(request), bytes);
}

[[gnu::noinline]] void Pending::push_continued(RequestPointer request, std::size_t bytes) {
  const Key key{request->queue, Content::settlements};
  add_to_backlog(key, std::move(request), bytes);
}

void Pending::add_to_backlog(Key key, RequestPointer request, std::size_t bytes) {
  PEERQ_ASSERT(key != Key());
  Backlog& backlog = backlogs_[key];
  Request& added = *request;
  added.backlog_queue = key.first;
  add(backlog.line, std::move(request), bytes);
  // A send that blocks its thread precedes no other call, unless it was coalesced with asynchronous ones.
  if (!added.holds_caller || added.calls > 1) backlog.callers.add(added.caller, backlog.line);
  backlog.sessions.add(added.origin.session.value, backlog.line);
}

PEERQ_INLINE void Pending::add(Line& line, RequestPointer&& request, std::size_t bytes) {
  const std::uint64_t position = passed_ + slots_.size();
  request->move_to(Stage::pending);
  request->pending_bytes = bytes;
  request->pending_position = position;
  bytes_ += bytes;
  slots_.append().swap(request);
  line.append() = position;
}

Pending::Backlogs::const_iterator Pending::next_backlog() const {
  const auto later = backlogs_.upper_bound(last_turn_);
  return later != backlogs_.end() ? later : backlogs_.begin();
}

const Request* Pending::next_of_backlogs() const {
  if (!has_backlogs()) return nullptr;
  return slots_[next_backlog()->second.line.front() - passed_].get();
}

RequestPointer Pending::take_next() {
  if (has_prompt()) {
    const std::uint64_t position = prompt_.front();
    prompt_.pop_front();
    return take(position);
  }
  const auto backlog = next_backlog();
  last_turn_ = backlog->first;
  return take(backlog->second.line.front());
}

void Pending::remove(const Request& request) {
  PEERQ_ASSERT(request.pending_position - passed_ < slots_.size());
  const auto taken = take(request.pending_position);
  PEERQ_ASSERT(taken.get() == &request);
}

PEERQ_INLINE RequestPointer Pending::take(std::uint64_t position) {
  auto out = std::move(slots_[position - passed_]);
  bytes_ -= out->pending_bytes;
  for (; !slots_.empty() && slots_.front() == nullptr; ++passed_) slots_.pop_front();
  skip_removed(prompt_);
  if (has_backlogs()) {
    trim_backlog({out->backlog_queue, Content::sends});
    trim_backlog({out->backlog_queue, Content::settlements});
  }
  return out;
}

[[gnu::noinline]] void Pending::trim_backlog(Key key) {
  const auto backlog = backlogs_.find(key);
  if (backlog == backlogs_.end()) return;
  skip_removed(backlog->second.line);
  if (backlog->second.line.empty()) backlogs_.erase(backlog);
}

PEERQ_INLINE void Pending::skip_removed(Line& line) const {
  while (!line.empty() && (line.front() < passed_ || slots_[line.front() - passed_] == nullptr))
    line.pop_front();
}

void Pending::clear() {
  passed_ += slots_.size();
  slots_.clear();
  prompt_.clear();
  backlogs_.clear();
  bytes_.set(0);
}

}  // namespace peerq::node
