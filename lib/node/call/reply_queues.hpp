#pragma once
// The names of reply queues (S77). Each belongs to one session and is deleted when that ends.
//
// Apart from its reserved name, such a queue is an ordinary one, so it needs nothing new on disk.

#include <optional>
#include <string>
#include <string_view>

#include "peerq/base/ids.hpp"

namespace peerq::node {

inline constexpr std::string_view reply_queue_prefix = "_sys.reply.";

std::string reply_queue_name(SessionId session);
inline bool is_reply_queue(std::string_view name) noexcept { return name.starts_with(reply_queue_prefix); }
/// None if `name` is not that of a reply queue.
std::optional<SessionId> session_of_reply_queue(std::string_view name) noexcept;

}  // namespace peerq::node
