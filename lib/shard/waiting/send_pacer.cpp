#include "shard/waiting/send_pacer.hpp"

#include <algorithm>
#include <utility>

namespace peerq::node {

void SendPacer::note_receive(QueueId queue, SteadyTime now) {
  const auto found = paces_.find(queue);
  if (found == paces_.end() || !std::exchange(found->second.awaits_receive, false)) return;
  Pace& pace = found->second;
  // While sends wait, a timer ends the pacing. If it has not, only a long step has delayed the receive.
  pace.is_active = now <= pace.until || !pace.held.empty();
  if (pace.is_active) pace.until = now + held_time_max;
  grant_credit(pace);
}

void SendPacer::note_delivery(QueueId queue, std::uint64_t messages, std::uint64_t backlog, bool is_remote) {
  const bool is_behind = messages >= batch_min && backlog >= backlog_min;
  if (!is_behind && !paces_.contains(queue)) return;
  Pace& pace = paces_[queue];
  pace.until = is_behind ? SteadyTime::never() : SteadyTime();
  pace.awaits_receive = is_behind;
  pace.batch = messages;
  pace.is_remote = is_remote;
  pace.earned += messages / 4 * 3;  // less than was delivered, so that the backlog shrinks
  if (!is_remote) grant_credit(pace);
}

void SendPacer::grant_credit(Pace& pace) {
  pace.credit = std::min(pace.credit + std::exchange(pace.earned, 0), held_batches_max * pace.batch);
}

void SendPacer::end_step(SteadyTime now, Done& finished, Done& done) {
  for (RequestPointer& request : finished) {
    const auto found = request->kind == Kind::send ? paces_.find(request->queue) : paces_.end();
    if (found == paces_.end()) {
      done.push_back(std::move(request));
      continue;
    }
    Pace& pace = found->second;
    const SteadyTime until = now + held_time_max;
    if (request->holds_caller || request->deadline < until) pace.until = SteadyTime();
    pace.held_messages += request->get<SendRequest>().items.size();
    pace.held.push_back({std::move(request), until});
  }
  finished.clear();
  for (auto at = paces_.begin(); at != paces_.end();) {
    Pace& pace = at->second;
    if (pace.until == SteadyTime::never())
      pace.until = clock_.steady() + (pace.is_remote ? remote_patience : patience);
    const bool is_over = pace.until <= now;
    const bool holds = pace.is_active && !is_over && pace.held.size() > held_min;
    const auto is_oldest_due = [&] {
      return pace.credit > 0 || pace.held_messages > held_batches_max * pace.batch ||
             pace.held.front().until <= now;
    };
    while (!pace.held.empty() && (!holds || is_oldest_due())) release_oldest(pace, done);
    at = is_over ? paces_.erase(at) : std::next(at);
  }
}

void SendPacer::release_oldest(Pace& pace, Done& done) {
  const std::uint64_t messages = pace.held.front().send->get<SendRequest>().items.size();
  pace.credit -= std::min(pace.credit, messages);
  pace.held_messages -= messages;
  done.push_back(std::move(pace.held.front().send));
  pace.held.pop_front();
}

void SendPacer::release_all(Done& done) {
  for (auto& [queue, pace] : paces_) {
    while (!pace.held.empty()) release_oldest(pace, done);
  }
  paces_.clear();
}

SteadyTime SendPacer::next_deadline() const noexcept {
  SteadyTime earliest = SteadyTime::never();
  for (const auto& [queue, pace] : paces_) {
    if (!pace.held.empty()) earliest = std::min({earliest, pace.until, pace.held.front().until});
  }
  return earliest;
}

}  // namespace peerq::node
