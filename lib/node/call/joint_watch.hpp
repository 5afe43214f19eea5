#pragma once
// A *joint watch* is a `Question::available` query that waits until any of several queues of one spread shard
// has messages. `Ask::after` lists the ids of the queues, and the query's own `queue` is 0.
//
// The count in the answer is a bit mask with one bit for each listed queue. A bit is set if the queue has
// messages or is unknown to the shard. To learn which is the case, the caller must query that queue
// separately.

#include <charconv>
#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "node/call/request.hpp"

namespace peerq::node {

/// The maximum number of queues in a joint watch. It is not 64, because the protocol reserves the count with
/// all 64 bits set for `Availability::is_remembered`.
inline constexpr std::size_t joint_watch_queues_max = 63;

inline bool is_joint_watch(const Request& request) noexcept {
  return asks(request, port::Question::available) && !request.get<QueryRequest>().ask.after.empty();
}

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
