#include "node/shard/waiting/availability_watchers.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "call/joint_watch.hpp"

namespace peerq::node {
namespace {

/// After a queue's messages are reported to a watch, they are counted again after this pause, and any that
/// remain are reported to the next watch. Messages can remain because a router watches on behalf of a
/// receive, and fetches nothing if that receive has ended meanwhile.
constexpr auto recheck_pause = std::chrono::milliseconds(10);

}  // namespace

std::optional<Error> AvailabilityWatchers::admit(const std::shared_ptr<QueryOf<CountAvailable>>& query) {
  const CountAvailable& asked = query->query;
  Availability& found = query->result;
  const bool is_watch = asked.wait > Milliseconds(0);
  found.is_remembered = (asked.retried.session != SessionId() && replica_.queues->remembers(asked.retried)) ||
                        receivers_.is_repeated(query->queue, asked.attempt_id);
  if (found.is_remembered) return Error();
  found.count = receivers_.unclaimed(query->queue, !is_watch);
  if (found.count != 0 || !is_watch) return Error();
  add(query, asked.wait, {query->queue});
  return std::nullopt;
}

void AvailabilityWatchers::admit_joint(const std::shared_ptr<QueryOf<WatchQueues>>& query) {
  std::vector<QueueId> queues = parse_watched_queues(query->query.queues);
  if (queues.empty())
    return context_.results.finish(query, {errc::invalid_argument, "the list of watched queues is invalid"});
  std::uint64_t found = 0;
  for (std::size_t i = 0; i < queues.size(); ++i) {
    if (replica_.queues->config(queues[i]) == nullptr || receivers_.unclaimed(queues[i], false) != 0)
      found |= std::uint64_t{1} << i;
  }
  query->result = found;
  if (found != 0) return context_.results.finish(query);
  add(query, query->query.wait, std::move(queues));
}

void AvailabilityWatchers::add(const Query& query, Milliseconds wait, std::vector<QueueId> queues) {
  const SteadyTime until = std::min(query->deadline, context_.now + wait);
  const std::uint64_t position = ++last_position_;
  query->move_to(Stage::waiting);
  query->wait_position = position;
  const Watch& watch = watches_.emplace(position, Watch{query, until, std::move(queues)}).first->second;
  for (const QueueId queue : watch.queues) by_queue_.emplace(queue, position);
  by_deadline_.emplace(until, position);
  next_deadline_ = std::min(next_deadline_, until);
}

AvailabilityWatchers::Watch AvailabilityWatchers::remove(std::uint64_t position) {
  auto removed = watches_.extract(position);
  PEERQ_ASSERT(!removed.empty());
  for (const QueueId queue : removed.mapped().queues) by_queue_.erase({queue, position});
  by_deadline_.erase({removed.mapped().until, position});
  return std::move(removed.mapped());
}

/// Returns the positions of the queue's oldest watches, at most `max` of them. A queue rarely has more than
/// one watch for each peer.
std::vector<std::uint64_t> AvailabilityWatchers::oldest_of(QueueId queue, std::uint64_t max) const {
  std::vector<std::uint64_t> positions;
  auto at = by_queue_.lower_bound({queue, 0});
  for (; at != by_queue_.end() && at->first == queue && positions.size() < max; ++at)
    positions.push_back(at->second);
  return positions;
}

void AvailabilityWatchers::wake(QueueId queue) {
  const auto first = by_queue_.lower_bound({queue, 0});
  if (first != by_queue_.end() && first->first == queue) next_deadline_ = checks_[queue] = context_.now;
}

void AvailabilityWatchers::poll() {
  for (auto next = checks_.begin(); next != checks_.end();) {
    const auto [queue, at] = *next++;
    if (at <= context_.now) answer(queue);
  }
  while (!by_deadline_.empty() && by_deadline_.begin()->first <= context_.now)
    context_.results.finish(remove(by_deadline_.begin()->second).query);
  next_deadline_ = by_deadline_.empty() ? SteadyTime::never() : by_deadline_.begin()->first;
  for (const auto& [queue, at] : checks_) next_deadline_ = std::min(next_deadline_, at);
}

/// Answers the queue's oldest watches, one watch for each available message. Then schedules the queue's next
/// check, or removes the queue from `checks_`.
void AvailabilityWatchers::answer(QueueId queue) {
  const std::uint64_t available = receivers_.unclaimed(queue, false);
  const std::vector<std::uint64_t> answered = oldest_of(queue, available);
  for (const std::uint64_t position : answered)
    report(position, queue, available / answered.size(), errc::ok);
  if (available == 0 || oldest_of(queue, 1).empty()) {
    checks_.erase(queue);
  } else {
    checks_.at(queue) = context_.now + recheck_pause;
  }
}

/// Finishes a watch because `queue` has messages or was deleted. For a joint watch, which covers several
/// queues, the answer only identifies `queue`, and the arguments `count` and `code` are ignored.
void AvailabilityWatchers::report(std::uint64_t position, QueueId queue, std::uint64_t count, errc code) {
  const Watch watch = remove(position);
  if (auto* joint = watch.query->as<QueryOf<WatchQueues>>()) {
    joint->result = std::uint64_t{1} << (std::ranges::find(watch.queues, queue) - watch.queues.begin());
    return context_.results.finish(watch.query);
  }
  watch.query->get<QueryOf<CountAvailable>>().result.count = count;
  context_.results.finish(watch.query, code);
}

void AvailabilityWatchers::cancel(const QueryRequest& query) {
  context_.results.finish(remove(query.wait_position).query, errc::cancelled);
}

void AvailabilityWatchers::queue_deleted(QueueId queue) {
  checks_.erase(queue);
  for (const std::uint64_t position : oldest_of(queue, watches_.size()))
    report(position, queue, 0, errc::queue_deleted);
}

std::vector<AvailabilityWatchers::Query> AvailabilityWatchers::take_all() {
  std::vector<Query> all;
  while (!watches_.empty()) all.push_back(remove(watches_.begin()->first).query);
  checks_.clear();
  next_deadline_ = SteadyTime::never();
  return all;
}

}  // namespace peerq::node
