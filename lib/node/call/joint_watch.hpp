#pragma once
// A *joint watch* is a `Question::available` that waits for any of several queues of one spread shard. Its
// `queue` is 0, so a leader before 0.4.0 answers `queue_deleted`, and `Ask::after` lists the ids. The count
// in its answer has a bit for each queue that needs a question of its own: it has messages, or is unknown.

#include <charconv>
#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "call/request.hpp"

namespace peerq::node {

/// A count with all 64 bits set has another meaning on the wire.
inline constexpr std::size_t joint_watch_queues_max = 63;

inline bool is_joint_watch(const Request& request) noexcept {
  return asks(request, port::Question::available) && !request.get<QueryRequest>().ask.after.empty();
}

inline void append_watched_queue(std::string& list, QueueId queue) {
  list += std::to_string(queue.value);
  list += ',';
}

/// Returns nothing if the list is malformed or too long.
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
