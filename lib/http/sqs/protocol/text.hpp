#pragma once
// Small helpers of the parsers.

#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>

#include "http/sqs/call.hpp"
#include "os/parsing.hpp"

namespace peerq::http::sqs::protocol {

/// The reason for refusing a request, or nothing after a success.
using Refusal = std::optional<SqsError>;

inline std::string concatenate(std::initializer_list<std::string_view> parts) {
  std::size_t size = 0;
  for (const std::string_view part : parts) size += part.size();
  std::string text;
  text.reserve(size);
  for (const std::string_view part : parts) text += part;
  return text;
}

inline SqsError refuse(ErrorCode code, std::initializer_list<std::string_view> message) {
  return {code, concatenate(message)};
}

/// Quotes the start of a client's text for an error message.
inline std::string excerpt(std::string_view text) {
  constexpr std::size_t longest = 128;
  return concatenate({"'", text.substr(0, longest), text.size() > longest ? "...'" : "'"});
}

/// Removes and returns the text before the first separator, or all of it. The separator is removed too.
inline std::string_view take_until(std::string_view& text, char separator) noexcept {
  const std::string_view head = text.substr(0, text.find(separator));
  text.remove_prefix(head.size() < text.size() ? head.size() + 1 : head.size());
  return head;
}

/// Whether the text has only ASCII letters, digits and characters of `others`.
inline bool is_alphanumeric_or(std::string_view text, std::string_view others) noexcept {
  for (const char c : text) {
    const bool alphanumeric = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
    if (!alphanumeric && !others.contains(c)) return false;
  }
  return true;
}

}  // namespace peerq::http::sqs::protocol
