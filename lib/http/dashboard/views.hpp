#pragma once
// The JSON form of what the dashboard shows. Every 64-bit integer is a decimal string, because JavaScript's
// numbers have 53 bits. Times are milliseconds since 1970, and durations are milliseconds.

#include <cstddef>

#include "http/json.hpp"
#include "peerq/bridge_status.hpp"
#include "peerq/queue_service.hpp"

namespace peerq::http::dashboard {

using Json = nlohmann::json;

/// How many bytes of each body a list of messages shows.
inline constexpr std::size_t preview_size = 160;

inline Json scalar(bool flag) { return flag; }
inline Json scalar(std::uint64_t number) { return std::to_string(number); }
inline Json scalar(Milliseconds duration) { return duration.count(); }
inline Json scalar(std::chrono::system_clock::time_point time) {
  return scalar(std::chrono::duration_cast<Milliseconds>(time.time_since_epoch()));
}
template <class T>
Json scalar(const std::optional<T>& value) {
  return value ? scalar(*value) : Json();
}

Json view_of(const Error& error);
Json view_of(const QueueOptions& options);
Json view_of(const QueueStatistics& statistics);
Json view_of(const TopicDescription& topic);
Json view_of(const TopicStatistics& statistics);
Json view_of(const RedriveStatus& status);
Json view_of(const Explanation& explanation);
Json view_of(const ScheduleSummary& schedule);
Json view_of(const BridgeStatus& bridge);
/// `key` is the group's id in hex, by which calls name it.
Json view_of(const GroupSummary& group);

/// The message without its body and attributes.
Json view_of(const MessageSummary& message);
/// Adds the body, the sender's attributes, what peerq stores in attributes of its own, and the history of
/// failures.
Json detailed_view_of(const MessageSummary& message);

/// Returns `size`, `truncated`, and at most `limit` bytes as `text`, or as `hex` if they are binary.
Json view_of_bytes(std::string_view bytes, std::size_t limit = 1'024);

}  // namespace peerq::http::dashboard
