#pragma once
// Bytes that are written as two hexadecimal digits: `%XX` in URLs, and `\xNN` in logs.

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace peerq::os {

/// Returns -1 if this is not a hexadecimal digit.
inline int hex_digit_value(char c) noexcept {
  if (c >= '0' && c <= '9') return c - '0';
  if (c >= 'a' && c <= 'f') return c - 'a' + 10;
  if (c >= 'A' && c <= 'F') return c - 'A' + 10;
  return -1;
}

/// A `+` stands for a space only in a query or a form.
enum class PlusSign { literal, space };

/// Replaces each `%XX`. Returns nothing if a `%` lacks its two digits.
inline std::optional<std::string> percent_decode(std::string_view text, PlusSign plus) {
  std::string bytes(text.size(), ' ');
  std::size_t length = 0;
  for (std::size_t i = 0; i < text.size(); ++i, ++length) {
    if (text[i] == '%') {
      if (text.size() - i < 3) return std::nullopt;
      const int high = hex_digit_value(text[++i]);
      const int low = hex_digit_value(text[++i]);
      if (high < 0 || low < 0) return std::nullopt;
      bytes[length] = static_cast<char>(high * 16 + low);
    } else if (text[i] != '+' || plus == PlusSign::literal) {
      bytes[length] = text[i];
    }
  }
  bytes.resize(length);
  return bytes;
}

/// Returns printable ASCII, which can neither forge a log line nor control a terminal. Other bytes, and those
/// in `reserved`, become `\xNN`.
inline std::string escape_bytes(std::string_view text, std::string_view reserved = {}) {
  constexpr std::string_view digits = "0123456789abcdef";
  std::string escaped;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte >= ' ' && byte <= '~' && reserved.find(c) == std::string_view::npos) {
      escaped += c;
    } else {
      escaped += {'\\', 'x', digits[byte >> 4], digits[byte & 15]};
    }
  }
  return escaped;
}

/// Escapes text so that it cannot end a quotation, and replaces what follows `bytes_max` bytes with "...".
inline std::string escape_excerpt(std::string_view text, std::size_t bytes_max) {
  std::string escaped = escape_bytes(text.substr(0, bytes_max), "\"\\");
  if (text.size() > bytes_max) escaped += "...";
  return escaped;
}

}  // namespace peerq::os
