#include "peerq/base/base64.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>

namespace peerq::detail {
namespace {

constexpr std::string_view base64_alphabet =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
constexpr std::uint8_t not_base64 = 0xff;
constexpr auto base64_values = [] {
  std::array<std::uint8_t, 256> values{};
  values.fill(not_base64);
  for (std::size_t i = 0; i < base64_alphabet.size(); ++i) {
    values[static_cast<unsigned char>(base64_alphabet[i])] = static_cast<std::uint8_t>(i);
  }
  return values;
}();

std::uint8_t base64_value(char c) noexcept { return base64_values[static_cast<unsigned char>(c)]; }

std::string_view without_padding(std::string_view text) noexcept {
  for (int i = 0; i < 2 && text.ends_with('='); ++i) text.remove_suffix(1);
  return text;
}

}  // namespace

std::string base64_encode(std::string_view bytes) {
  std::string text((bytes.size() + 2) / 3 * 4, '=');
  std::size_t length = 0;
  unsigned pending = 0;
  unsigned bits = 0;
  for (const char c : bytes) {
    pending = pending << 8 | static_cast<unsigned char>(c);
    for (bits += 8; bits >= 6; bits -= 6) text[length++] = base64_alphabet[pending >> (bits - 6) & 63];
  }
  if (bits != 0) text[length] = base64_alphabet[pending << (6 - bits) & 63];
  return text;
}

bool is_base64(std::string_view text, Base64Padding padding) noexcept {
  if (padding == Base64Padding::required && text.size() % 4 != 0) return false;
  const std::string_view digits = without_padding(text);
  if (digits.size() % 4 == 1) return false;  // six bits do not make a byte
  return std::ranges::none_of(digits, [](char c) { return base64_value(c) == not_base64; });
}

std::optional<std::string> base64_decode(std::string_view text, Base64Padding padding) {
  if (!is_base64(text, padding)) return std::nullopt;
  std::string bytes;
  bytes.reserve(text.size() * 3 / 4);
  unsigned pending = 0;
  unsigned bits = 0;
  for (const char c : without_padding(text)) {
    pending = pending << 6 | base64_value(c);
    bits += 6;
    if (bits < 8) continue;
    bits -= 8;
    bytes += static_cast<char>(pending >> bits & 0xff);
  }
  return bytes;
}

}  // namespace peerq::detail
