#pragma once
// The list of queues in a `WatchQueues` query.

#include <charconv>
#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/ids.hpp"

namespace peerq::node {

/// The maximum number of queues in a joint watch. It is not 64, because the protocol reserves the count with
/// all 64 bits set for `Availability::is_remembered`.
inline constexpr std::size_t joint_watch_queues_max = 63;

inline void append_watched_queue(std::string& list, QueueId queue) {
  list += std::to_string(queue.value);
  list += ',';
}

/// Returns the ids in the list. Returns an empty vector if the list is malformed or too long.
inline std::vector<QueueId> parse_watched_queues(std::string_view list) {
  std::vector<QueueId> queues;
  while (!list.empty()) {
    QueueId queue;
    const auto [end, error] = std::from_chars(list.data(), list.data() + list.size(), queue.value);
    list.remove_prefix(static_cast<std::size_t>(end - list.data()));
    if (error != std::errc() || !list.starts_with(',') || queues.size() == joint_watch_queues_max) return {};
    list.remove_prefix(1);
    queues.push_back(queue);
  }
  return queues;
}

}  // namespace peerq::node
