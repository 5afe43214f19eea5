#pragma once
// Bytes that are written as two hexadecimal digits: `%XX` in URLs, and `\xNN` in logs.

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "os/parsing.hpp"
#include "peerq/base/encoding.hpp"

namespace peerq::os {

/// A `+` stands for a space only in a query or a form.
enum class PlusSign { literal, space };

/// Replaces each `%XX`. Returns nothing if a `%` lacks its two digits.
inline std::optional<std::string> percent_decode(std::string_view text, PlusSign plus) {
  std::string bytes(text.size(), ' ');
  std::size_t length = 0;
  for (std::size_t i = 0; i < text.size(); ++i, ++length) {
    if (text[i] == '%') {
      if (text.size() - i < 3) return std::nullopt;
      const auto byte = parse_integer<unsigned char>(text.substr(i + 1, 2), 16);
      if (!byte) return std::nullopt;
      bytes[length] = static_cast<char>(*byte);
      i += 2;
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
  std::string escaped;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte >= ' ' && byte <= '~' && !reserved.contains(c)) {
      escaped += c;
    } else {
      escaped += "\\x" + detail::to_hex({&c, 1});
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
