// utfcpp gets a private name, so that the linker does not mix it with an application's copy.
#define utf8 peerq_utf8  // NOLINT(readability-identifier-naming)

#include <fmt/format.h>
#include <utf8/unchecked.h>

#include <algorithm>
#include <cstring>

#include "peerq/base/encoding.hpp"

namespace peerq::detail {

[[gnu::flatten]] std::size_t utf8_prefix_length(std::string_view text) noexcept {
  const auto is_ascii = [](unsigned char c) { return c < 0x80; };
  const char* const end = text.data() + text.size();
  for (const char* at = text.data(); at != end;) {
    // Message bodies are large and mostly ASCII, which utfcpp would read one byte at a time.
    for (std::uint64_t word = 0; end - at >= 8; at += 8) {
      std::memcpy(&word, at, 8);
      if ((word & 0x8080'8080'8080'8080) != 0) break;
    }
    at = std::find_if_not(at, end, is_ascii);
    const char* const run_end = std::find_if(at, end, is_ascii);
    at = utf8::find_invalid(at, run_end);
    if (at != run_end) return static_cast<std::size_t>(at - text.data());
  }
  return text.size();
}

Utf8Character first_character(std::string_view text) noexcept {
  const char* at = text.data();
  if (utf8::find_invalid(at, at + std::min<std::size_t>(text.size(), 4)) == at) return {};
  const char32_t code = utf8::unchecked::next(at);
  return {code, static_cast<std::size_t>(at - text.data())};
}

std::string text_file_problem(std::string_view text, std::uint64_t first_line) {
  const auto problem = [&](std::size_t at, std::string_view cause) {
    const auto earlier = static_cast<std::uint64_t>(std::ranges::count(text.substr(0, at), '\n'));
    return fmt::format("line {} {}; save the text as UTF-8 with LF or CRLF", first_line + earlier, cause);
  };
  if (const auto at = text.find('\0'); at != text.npos) return problem(at, "has a NUL byte, as UTF-16 does");
  if (const auto at = utf8_prefix_length(text); at != text.size()) return problem(at, "is not UTF-8");
  for (auto at = text.find('\r'); at != text.npos; at = text.find('\r', at + 1)) {
    if (text.substr(at, 2) != "\r\n") return problem(at, "has a carriage return without a line feed");
  }
  return {};
}

}  // namespace peerq::detail
