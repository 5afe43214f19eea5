#include "shard/waiting/availability_watchers.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace peerq::node {
namespace {

/// A router that was told of a message may have no receiver for it any more. The next one is told after this.
constexpr auto recheck_pause = std::chrono::milliseconds(10);

}  // namespace

std::optional<Error> AvailabilityWatchers::admit(const Query& query) {
  Availability& asked = query->availability;
  const bool is_watch = asked.wait > Milliseconds(0);
  asked.is_remembered = (asked.retried.session != SessionId() && replica_.queues->remembers(asked.retried)) ||
                        receivers_.is_repeated(query->queue, asked.attempt_id);
  if (asked.is_remembered) return Error();
  asked.count = receivers_.unclaimed(query->queue, !is_watch);
  if (asked.count != 0 || !is_watch) return Error();
  const SteadyTime until = std::min(query->deadline, context_.now + asked.wait);
  query->move_to(Stage::waiting);
  queues_[query->queue].watches.push_back({query, until});
  next_deadline_ = std::min(next_deadline_, until);
  return std::nullopt;
}

void AvailabilityWatchers::wake(QueueId queue) {
  if (const auto found = queues_.find(queue); found != queues_.end())
    next_deadline_ = found->second.check_at = context_.now;
}

void AvailabilityWatchers::poll() {
  if (next_deadline_ > context_.now) return;
  next_deadline_ = SteadyTime::never();
  for (auto at = queues_.begin(); at != queues_.end();) {
    Watched& watched = at->second;
    if (watched.check_at <= context_.now) answer(at->first, watched);
    std::erase_if(watched.watches, [this](const Watch& watch) {
      if (watch.until <= context_.now) {
        context_.results.finish(watch.query);
        return true;
      }
      next_deadline_ = std::min(next_deadline_, watch.until);
      return false;
    });
    if (!watched.watches.empty()) next_deadline_ = std::min(next_deadline_, watched.check_at);
    at = watched.watches.empty() ? queues_.erase(at) : std::next(at);
  }
}

void AvailabilityWatchers::answer(QueueId queue, Watched& watched) {
  const std::uint64_t available = receivers_.unclaimed(queue, false);
  watched.check_at = available == 0 ? SteadyTime::never() : context_.now + recheck_pause;
  const std::uint64_t answered = std::min<std::uint64_t>(available, watched.watches.size());
  for (std::uint64_t i = 0; i < answered; ++i) {
    watched.watches.front().query->availability.count = available / answered;
    context_.results.finish(watched.watches.front().query);
    watched.watches.pop_front();
  }
}

void AvailabilityWatchers::cancel(const QueryRequest& query) {
  auto& watches = queues_.at(query.queue).watches;
  const auto found = std::ranges::find(watches, &query, [](const Watch& watch) { return watch.query.get(); });
  context_.results.finish(found->query, errc::cancelled);
  watches.erase(found);
}

void AvailabilityWatchers::queue_deleted(QueueId queue) {
  const auto watched = queues_.extract(queue);
  if (watched.empty()) return;
  for (const Watch& watch : watched.mapped().watches)
    context_.results.finish(watch.query, errc::queue_deleted);
}

std::vector<AvailabilityWatchers::Query> AvailabilityWatchers::take_all() {
  std::vector<Query> all;
  for (auto& [queue, watched] : std::exchange(queues_, {})) {
    for (Watch& watch : watched.watches) all.push_back(std::move(watch.query));
  }
  next_deadline_ = SteadyTime::never();
  return all;
}

}  // namespace peerq::node
