#include "node/shard/waiting/send_pacer.hpp"

#include <utility>

namespace peerq::node {
namespace {

/// For every four delivered messages, the pacer may release the answers for three sent messages. The
/// producers are thus slower than the consumers, and the backlog shrinks.
constexpr std::uint64_t credit_per_delivery = 3;
constexpr std::uint64_t credit_per_send = 4;

}  // namespace

void SendPacer::note_receive(QueueId queue) {
  if (const auto found = paces_.find(queue); found != paces_.end()) grant_credit(found->second);
}

void SendPacer::note_delivery(QueueId queue, SteadyTime now, std::uint64_t messages, std::uint64_t backlog,
                              bool is_remote) {
  const bool is_behind = backlog >= backlog_min;
  if (!is_behind && !paces_.contains(queue)) return;
  Pace& pace = paces_[queue];
  pace.is_behind = is_behind;
  pace.delivered.add(now, messages);
  pace.earned += messages * credit_per_delivery;
  if (!is_remote) grant_credit(pace);
}

void SendPacer::grant_credit(Pace& pace) {
  const std::uint64_t earned = std::exchange(pace.earned, 0);
  pace.credit = std::min(pace.credit + earned, std::max(earned, pace.held_messages_max() * credit_per_send));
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
    if (request->holds_caller || request->deadline < until) pace.is_behind = false;
    pace.held_messages += request->get<SendRequest>().items.size();
    pace.held.push_back({std::move(request), until});
  }
  finished.clear();
  for (auto at = paces_.begin(); at != paces_.end();) {
    Pace& pace = at->second;
    pace.delivered.advance(now);
    const bool holds = pace.is_behind && pace.held.size() > held_min;
    const auto is_oldest_due = [&] {
      return pace.credit >= credit_per_send || pace.held_messages > pace.held_messages_max() ||
             pace.held.front().until <= now;
    };
    while (!pace.held.empty() && (!holds || is_oldest_due())) release_oldest(pace, done);
    const bool is_idle = pace.delivered.current + pace.delivered.previous == 0 && pace.held.empty();
    at = is_idle ? paces_.erase(at) : std::next(at);
  }
}

void SendPacer::release_oldest(Pace& pace, Done& done) {
  const std::uint64_t messages = pace.held.front().send->get<SendRequest>().items.size();
  pace.credit -= std::min(pace.credit, messages * credit_per_send);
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
    if (!pace.held.empty()) earliest = std::min({earliest, pace.delivered.end, pace.held.front().until});
  }
  return earliest;
}

}  // namespace peerq::node
