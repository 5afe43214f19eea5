// Escapes text from users and servers, so that it cannot break a table or control the terminal.

#include <fmt/format.h>

#include "peerq/base/encoding.hpp"
#include "peerq/detail/log_support.hpp"
#include "peerq/detail/unicode_controls.hpp"

namespace peerq::detail {

namespace {

/// The escape for the character at the start of `text`, or for its first byte if it is not UTF-8.
std::string escape_for(std::string_view text, char32_t code) {
  if (code == '\n') return "\\n";
  if (code == '\r') return "\\r";
  if (code == '\t') return "\\t";
  if (is_unicode_control(code)) return fmt::format("\\u{:04x}", static_cast<std::uint32_t>(code));
  return fmt::format("\\x{:02x}", static_cast<unsigned char>(text.front()));
}

}  // namespace

std::string printable(std::string_view text) {
  std::string out;
  std::size_t copied = 0;
  for (std::size_t at = 0; at < text.size();) {
    if (text[at] >= ' ' && text[at] <= '~') {
      ++at;
      continue;
    }
    const auto [code, length] = first_character(text.substr(at));
    if (length > 1 && !is_unicode_control(code)) {
      at += length;
      continue;
    }
    out.append(text.substr(copied, at - copied)).append(escape_for(text.substr(at), code));
    at += length == 0 ? 1 : length;
    copied = at;
  }
  out.append(text.substr(copied));
  return out;
}

}  // namespace peerq::detail
