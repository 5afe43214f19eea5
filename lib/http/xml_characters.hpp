#pragma once
// The characters of Unicode that XML 1.0, and therefore an SQS message, may not contain.

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <string_view>

namespace peerq::http {

inline bool is_forbidden_control(char c) noexcept {
  return static_cast<unsigned char>(c) < 0x20 && c != '\t' && c != '\n' && c != '\r';
}

/// `is_xml_text` for text that is known to be valid UTF-8.
inline bool has_only_xml_characters(std::string_view utf8) noexcept {
  if (utf8.find("\xef\xbf\xbe") != utf8.npos || utf8.find("\xef\xbf\xbf") != utf8.npos) return false;
  constexpr std::uint64_t ones = 0x0101'0101'0101'0101;
  for (std::uint64_t word = 0; utf8.size() >= sizeof word; utf8.remove_prefix(sizeof word)) {
    std::memcpy(&word, utf8.data(), sizeof word);
    // The subtraction sets the top bit of a byte below 0x20.
    const bool has_control = ((word - 0x20 * ones) & ~word & 0x80 * ones) != 0;
    if (has_control && std::ranges::any_of(utf8.substr(0, sizeof word), is_forbidden_control)) return false;
  }
  return std::ranges::none_of(utf8, is_forbidden_control);
}

}  // namespace peerq::http
