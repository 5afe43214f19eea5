#include "api/queue/receive_shares.hpp"

#include <algorithm>

#include "peerq/engine/commands/spread_ids.hpp"

namespace peerq::detail {

namespace {

/// At this many sets all credits are reset. Only the sets of short-lived queues accumulate that far.
constexpr std::size_t sets_max = 1'024;

std::int64_t sum_of(const ReceiveShares::Queues& queues) {
  std::int64_t sum = 0;
  for (const auto& one : queues) sum += one.weight;
  return sum;
}

/// How many messages a queue gets in one turn. An answer comes from one shard, so with a spread queue the
/// turn is the whole call.
std::uint32_t turn_size(const ReceiveShares::Queues& queues, std::uint32_t max_messages) {
  const auto is_spread = [](const engine::WeightedQueue& one) { return engine::is_spread(one.queue); };
  return std::ranges::any_of(queues, is_spread) ? max_messages : 1;
}

}  // namespace

ReceiveShares::Queues ReceiveShares::plan(const Queues& queues, std::uint32_t max_messages) {
  struct Part {
    engine::WeightedQueue queue;
    std::uint32_t weight;
    std::int64_t credit;
    std::int64_t before;
  };
  const std::lock_guard lock(mutex_);
  Credits& credits = credits_of(queues);
  const std::uint32_t turn = turn_size(queues, max_messages);
  const std::int64_t round = sum_of(queues) * turn;
  const auto rounds = static_cast<std::uint32_t>(max_messages / round);
  std::vector<Part> parts;
  for (const auto& [queue, weight] : queues) {
    const std::int64_t credit = credits[queue];
    parts.push_back({{queue, weight * turn * rounds}, weight, credit, credit});
  }
  for (std::int64_t left = max_messages % round; left > 0; left -= turn) {
    for (Part& part : parts) part.credit += std::int64_t{part.weight} * turn;
    const auto less = [](const Part& a, const Part& b) { return a.credit < b.credit; };
    Part& most = *std::max_element(parts.begin(), parts.end(), less);
    most.credit -= round;
    most.queue.weight += turn;
  }
  for (const Part& part : parts) credits[part.queue.queue] = part.credit;
  const auto rank = [](const Part& part) {
    return std::pair(part.queue.weight == 0,
                     part.queue.weight == 0 ? -part.credit : -part.before - part.weight);
  };
  std::stable_sort(parts.begin(), parts.end(),
                   [&](const Part& a, const Part& b) { return rank(a) < rank(b); });
  Queues out;
  for (const Part& part : parts) out.push_back(part.queue);
  return out;
}

/// Credit is clamped to one round, so that a queue that was empty for long cannot starve the others later.
void ReceiveShares::ended(const Queues& queues, const Queues& plan, std::span<const std::uint32_t> given) {
  const std::lock_guard lock(mutex_);
  Credits& credits = credits_of(queues);
  const std::int64_t sum = sum_of(queues);
  const std::int64_t round = sum * turn_size(queues, static_cast<std::uint32_t>(sum_of(plan)));
  std::int64_t missing = 0;
  for (std::size_t i = 0; i < plan.size(); ++i) {
    const std::int64_t unpaid = std::int64_t{plan[i].weight} - given[i];
    credits[plan[i].queue] += unpaid * sum;
    missing += unpaid;
  }
  for (const auto& [queue, weight] : queues) {
    std::int64_t& credit = credits[queue];
    credit = std::clamp(credit - weight * missing, -round, round);
  }
}

ReceiveShares::Credits& ReceiveShares::credits_of(const Queues& queues) {
  std::vector<std::pair<QueueId, std::uint32_t>> set;
  set.reserve(queues.size());
  for (const auto& one : queues) set.emplace_back(one.queue, one.weight);
  std::sort(set.begin(), set.end());
  if (sets_.size() >= sets_max && !sets_.contains(set)) sets_.clear();
  return sets_[std::move(set)];
}

}  // namespace peerq::detail
