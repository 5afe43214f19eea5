#pragma once
// The deduplication ids under which dead letters are sent again.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace peerq::node {

inline constexpr std::string_view retry_id_prefix = "retry-";

/// `message_id` is in its text form. A redriven message can return with the same id, but then with a later
/// failure.
inline std::string make_retry_id(const std::string& message_id, std::size_t failures,
                                 std::int64_t failed_at_ms) {
  return std::string(retry_id_prefix) + message_id + "-" + std::to_string(failures) + "-" +
         std::to_string(failed_at_ms);
}

/// Such an id names one message, so it never occurs in two groups.
inline bool is_retry_id(std::string_view id) {
  constexpr std::size_t message_id_size = 32;
  if (!id.starts_with(retry_id_prefix)) return false;
  id.remove_prefix(retry_id_prefix.size());
  if (id.find_first_not_of("0123456789abcdef") != message_id_size) return false;
  id.remove_prefix(message_id_size);
  return id.find_first_not_of("0123456789-") == std::string_view::npos && id.rfind('-') != 0;
}

}  // namespace peerq::node
