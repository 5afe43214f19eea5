#pragma once
// Builds and recognises the deduplication ids with which dead letters are sent again.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace peerq::node {

inline constexpr std::string_view retry_id_prefix = "retry-";

/// Returns the deduplication id for resending a dead letter. `message_id` is the message's id in text form.
/// The result includes the number of failures and the time of the failure, because a redriven message can be
/// dead-lettered again with the same message id, and must then get a different deduplication id.
inline std::string make_retry_id(const std::string& message_id, std::size_t failures,
                                 std::int64_t failed_at_ms) {
  return std::string(retry_id_prefix) + message_id + "-" + std::to_string(failures) + "-" +
         std::to_string(failed_at_ms);
}

/// Returns whether `id` has the form that `make_retry_id` produces. All sends with such an id resend the same
/// dead letter, and so have the same group id.
inline bool is_retry_id(std::string_view id) {
  constexpr std::size_t message_id_size = 32;
  if (!id.starts_with(retry_id_prefix)) return false;
  id.remove_prefix(retry_id_prefix.size());
  if (id.find_first_not_of("0123456789abcdef") != message_id_size) return false;
  id.remove_prefix(message_id_size);
  return id.find_first_not_of("0123456789-") == std::string_view::npos && id.rfind('-') != 0;
}

}  // namespace peerq::node
