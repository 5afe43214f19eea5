#pragma once
// Builds and parses the names of reply queues (S77). A reply queue belongs to one session, and is deleted
// when the session ends.
//
// Apart from its reserved name, a reply queue is an ordinary queue, so the stored format needs nothing
// special for it.

#include <optional>
#include <string>
#include <string_view>

#include "peerq/base/ids.hpp"

namespace peerq::node {

inline constexpr std::string_view reply_queue_prefix = "_sys.reply.";

std::string reply_queue_name(SessionId session);
inline bool is_reply_queue(std::string_view name) noexcept { return name.starts_with(reply_queue_prefix); }
/// Returns the session that owns the reply queue, or nothing if `name` is not the name of a reply queue.
std::optional<SessionId> session_of_reply_queue(std::string_view name) noexcept;

}  // namespace peerq::node
