#include "http/dashboard/text.hpp"

#include <array>
#include <bit>

namespace peerq::http::dashboard {
namespace {

/// Returns the length of the first character, or 0 if it is NUL or malformed.
std::size_t character_size(std::string_view bytes) noexcept {
  const auto lead = static_cast<unsigned char>(bytes.front());
  if (lead < 0x80) return lead == 0 ? 0 : 1;
  const auto size = static_cast<std::size_t>(std::countl_one(lead));
  if (size < 2 || size > 4 || size > bytes.size()) return 0;
  char32_t code = lead & (0x7fU >> size);
  for (const char next : bytes.substr(1, size - 1)) {
    const auto byte = static_cast<unsigned char>(next);
    if ((byte & 0xc0U) != 0x80) return 0;
    code = code << 6U | (byte & 0x3fU);
  }
  constexpr std::array<char32_t, 5> smallest{0, 0, 0x80, 0x800, 0x1'0000};
  const bool is_surrogate = code >= 0xd800 && code <= 0xdfff;
  return code < smallest[size] || code > 0x10'ffff || is_surrogate ? 0 : size;
}

}  // namespace

std::string to_hex(std::string_view bytes) {
  constexpr std::string_view digits = "0123456789abcdef";
  std::string hex;
  for (const char next : bytes) {
    const auto byte = static_cast<unsigned char>(next);
    hex += digits[byte >> 4U];
    hex += digits[byte & 0xfU];
  }
  return hex;
}

std::size_t text_prefix_size(std::string_view bytes) noexcept {
  std::size_t valid = 0;
  while (valid < bytes.size()) {
    const std::size_t size = character_size(bytes.substr(valid));
    if (size == 0) break;
    valid += size;
  }
  return valid;
}

}  // namespace peerq::http::dashboard
