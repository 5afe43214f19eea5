#pragma once
// The main figures of every queue at once, for overviews such as the dashboard's.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/result.hpp"
#include "peerq/node_access.hpp"
#include "peerq/topic.hpp"

namespace peerq {

/// One queue, with the sums of its partitions. The fields are as in `QueueOptions` and `QueueStatistics`.
struct QueueFigures {
  std::string name = {};
  std::string dead_letter_queue = {};
  std::uint64_t ready = 0;
  std::uint64_t delayed = 0;
  std::uint64_t in_flight = 0;
  std::uint64_t parked = 0;
  std::uint64_t parked_groups = 0;
  /// `sent` plus `arrived`.
  std::uint64_t added = 0;
  std::uint64_t received = 0;
  std::uint64_t deleted = 0;
  /// Zero if the queue is empty.
  Milliseconds oldest_age{0};
  /// The receives that wait for a message. Known only if this peer serves the queue and it is not spread.
  std::optional<std::uint32_t> waiting_receives = {};
  QueueType type = QueueType::standard;
  Durability durability = Durability::sync;
  bool is_spread = false;
  bool paused = false;
  bool at_in_flight_cap = false;
  bool window_closed = false;
  bool at_rate_limit = false;
  /// Some or all of its partitions could not be read, and are not counted.
  bool is_incomplete = false;
};

/// Returns all queues except system queues, sorted by name, whatever the rights of any user. It reads this
/// peer's copies, which needs no quorum, and asks other peers only for queues of which it has no whole copy.
/// Its time grows with the number of queues; requests are served meanwhile.
/// **Errors** closed, timeout, cancelled. **Thread** any; it blocks.
PEERQ_API Result<std::vector<QueueFigures>> read_queue_figures(const NodeAccess& node,
                                                               const std::stop_token& stop = {});

/// This peer's copy of a topic, or of one part of a spread topic.
struct TopicFigures {
  std::string name = {};
  std::uint32_t partition = 0;
  std::size_t subscribers = 0;
  TopicStatistics statistics = {};
};

/// The result of `read_topic_figures`.
struct TopicReport {
  /// Sorted by name and partition.
  std::vector<TopicFigures> parts = {};
  /// The number of topics beyond the limit.
  std::uint64_t omitted = 0;
};

/// Reads the first `max_topics` topics, by name, that the user may monitor. It needs no quorum.
/// **Errors** closed, timeout. **Thread** any; it blocks.
PEERQ_API Result<TopicReport> read_topic_figures(const NodeAccess& access, const UserIdentity& user,
                                                 std::size_t max_topics);

}  // namespace peerq

#include "peerq/base/header_end.ipp"
