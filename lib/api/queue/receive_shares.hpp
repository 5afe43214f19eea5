#pragma once
// Divides receives from several queues by weight, across many calls (S27).
//
// A call for a few messages cannot give each queue its exact share, so its quotas continue from the earlier
// calls by smooth weighted round-robin: for each message every queue earns its weight as credit, and the
// queue with the most credit is chosen and pays the sum of the weights. Deviations from the plan are
// corrected when the call ends. Credits are kept in memory, for each set of queues and weights.

#include <cstdint>
#include <map>
#include <mutex>
#include <span>
#include <utility>
#include <vector>

#include "peerq/engine/commands/command.hpp"

namespace peerq::detail {

/// **Thread** any.
class ReceiveShares {
 public:
  using Queues = std::vector<engine::WeightedQueue>;

  /// Divides `max_messages` into quotas, returned as weights. Queues with the most credit come first, and
  /// those without a quota last.
  Queues plan(const Queues& queues, std::uint32_t max_messages);
  /// Records how many messages each queue delivered; `given` is in the order of `plan`.
  void ended(const Queues& queues, const Queues& plan, std::span<const std::uint32_t> given);

 private:
  using Credits = std::map<QueueId, std::int64_t>;

  Credits& credits_of(const Queues& queues);

  std::mutex mutex_;
  std::map<std::vector<std::pair<QueueId, std::uint32_t>>, Credits> sets_;
};

}  // namespace peerq::detail
