// utfcpp gets a private name, so that the linker does not mix it with an application's copy.
#define utf8 peerq_utf8  // NOLINT(readability-identifier-naming)

#include <fmt/format.h>
#include <utf8/unchecked.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "peerq/base/encoding.hpp"

namespace peerq::detail {

namespace {

using Utf8Block [[gnu::vector_size(16)]] = unsigned char;
/// The continuation bytes of the longest character.
constexpr std::size_t look_behind = 3;

Utf8Block utf8_block_at(const char* bytes) noexcept {
  Utf8Block block;
  std::memcpy(&block, bytes, sizeof block);
  return block;
}

/// Skips the blocks in which every byte may follow the three before it (table 3-7 of the Unicode standard),
/// and returns the start of their last character. A character must start at `start`.
std::size_t skip_valid_blocks(std::string_view text, std::size_t start) noexcept {
  std::size_t at = start;
  for (; text.size() - at >= sizeof(Utf8Block); at += sizeof(Utf8Block)) {
    const char* const bytes = text.data() + at;
    const Utf8Block byte = utf8_block_at(bytes);
    const Utf8Block last = utf8_block_at(bytes - 1);
    const auto must_continue =
        (last >= 0xc0) | (utf8_block_at(bytes - 2) >= 0xe0) | (utf8_block_at(bytes - 3) >= 0xf0);
    const auto wrong = (must_continue ^ ((byte & 0xc0) == 0x80)) | ((byte & 0xfe) == 0xc0) | (byte > 0xf4) |
                       ((last == 0xe0) & (byte < 0xa0)) | ((last == 0xed) & (byte >= 0xa0)) |
                       ((last == 0xf0) & (byte < 0x90)) | ((last == 0xf4) & (byte >= 0x90));
    std::array<std::uint64_t, 2> halves{};
    std::memcpy(halves.data(), &wrong, sizeof halves);
    if ((halves[0] | halves[1]) != 0) break;
  }
  while (at > start && (static_cast<unsigned char>(text[--at]) & 0xc0U) == 0x80) continue;
  return at;
}

}  // namespace

// Message bodies are large, and utfcpp reads one byte at a time, so it gets only what cannot be skipped.
[[gnu::flatten]] std::size_t utf8_prefix_length(std::string_view text) noexcept {
  std::size_t at = 0;
  for (std::uint64_t word = 0; text.size() - at >= sizeof word; at += sizeof word) {
    std::memcpy(&word, text.data() + at, sizeof word);
    if ((word & 0x8080'8080'8080'8080) != 0) break;
  }
  while (at < text.size()) {
    if (at >= look_behind) at = skip_valid_blocks(text, at);
    const bool is_ascii = static_cast<unsigned char>(text[at]) < 0x80;
    const std::size_t length = is_ascii ? 1 : first_character(text.substr(at)).length;
    if (length == 0) break;
    at += length;
  }
  return at;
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
