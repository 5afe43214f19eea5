#pragma once
// Small helpers of the parsers.

#include <array>
#include <bit>
#include <charconv>
#include <cstdint>
#include <cstring>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>

#include "http/sqs/call.hpp"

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

/// Returns nothing unless all of the text is a decimal number that fits.
template <class Integer>
std::optional<Integer> parse_decimal(std::string_view text) noexcept {
  Integer value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return value;
}

/// Whether the text has only ASCII letters, digits and characters of `others`.
inline bool is_alphanumeric_or(std::string_view text, std::string_view others) noexcept {
  for (const char c : text) {
    const bool alphanumeric = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
    if (!alphanumeric && others.find(c) == std::string_view::npos) return false;
  }
  return true;
}

/// Returns the length of the longest prefix that a JSON string contains without an escape. Message bodies are
/// most of a request or response, so it examines 16 bytes at a time.
inline std::size_t unescaped_json_length(std::string_view text) noexcept {
  using Block [[gnu::vector_size(16)]] = unsigned char;
  static_assert(std::endian::native == std::endian::little);
  std::size_t length = 0;
  for (Block block{}; text.size() - length >= sizeof block; length += sizeof block) {
    std::memcpy(&block, text.data() + length, sizeof block);
    const auto escaped = (block < ' ') | (block == '"') | (block == '\\');
    std::array<std::uint64_t, 2> halves{};
    std::memcpy(halves.data(), &escaped, sizeof escaped);
    if (halves[0] != 0) return length + static_cast<std::size_t>(std::countr_zero(halves[0])) / 8;
    if (halves[1] != 0) return length + 8 + static_cast<std::size_t>(std::countr_zero(halves[1])) / 8;
  }
  for (; length < text.size(); ++length) {
    const auto byte = static_cast<unsigned char>(text[length]);
    if (byte < ' ' || byte == '"' || byte == '\\') break;
  }
  return length;
}

}  // namespace peerq::http::sqs::protocol
