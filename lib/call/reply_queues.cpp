#include "call/reply_queues.hpp"

#include <fmt/format.h>
#include <charconv>

namespace peerq::node {

std::string reply_queue_name(SessionId session) {
  return fmt::format("{}{:016x}", reply_queue_prefix, session.value);
}

std::optional<SessionId> session_of_reply_queue(std::string_view name) noexcept {
  if (!is_reply_queue(name)) return std::nullopt;
  SessionId session;
  const auto digits = name.substr(reply_queue_prefix.size());
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), session.value, 16);
  if (error != std::errc() || end != digits.data() + digits.size()) return std::nullopt;
  return session;
}

}  // namespace peerq::node
