#pragma once
// Base64, hexadecimal digits and UTF-8. The library, the HTTP module and the command line tool share these
// functions; they are not part of the stable API. Binary data is passed in strings.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "peerq/base/export.hpp"

namespace peerq::detail {

/// Uses the standard alphabet (RFC 4648), with padding.
PEERQ_API std::string base64_encode(std::string_view bytes);
/// Returns nothing unless `base64_encode` can have written the text.
PEERQ_API std::optional<std::string> base64_decode(std::string_view text);

/// Uses lower-case digits.
PEERQ_API std::string to_hex(std::string_view bytes);

/// Returns the length of the longest prefix that is well-formed UTF-8.
PEERQ_API std::size_t utf8_prefix_length(std::string_view text) noexcept;
inline bool is_utf8(std::string_view text) noexcept { return utf8_prefix_length(text) == text.size(); }

struct Utf8Character {
  char32_t code = 0;
  /// In bytes; 0 if the text does not begin with well-formed UTF-8.
  std::size_t length = 0;
};
PEERQ_API Utf8Character first_character(std::string_view text) noexcept;

inline std::string_view without_byte_order_mark(std::string_view text) noexcept {
  return text.substr(text.starts_with("\xEF\xBB\xBF") ? 3 : 0);
}

/// Empty if `text` is UTF-8 with LF or CRLF, as a text file must be. Otherwise it names the line and the
/// cause, as in "line 3 is not UTF-8; save ...". `text` begins with the line `first_line` of its file.
PEERQ_API std::string text_file_problem(std::string_view text, std::uint64_t first_line = 1);

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
