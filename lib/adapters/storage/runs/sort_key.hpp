#pragma once
// A key with its first 16 bytes as two numbers, which decide most comparisons without reading the key.

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace peerq::storage {

/// The eight bytes of `text` from `offset` on as a big-endian number, padded with zeros.
inline std::uint64_t leading_number(std::string_view text, std::size_t offset = 0) noexcept {
  std::uint64_t number = 0;
  if (text.size() >= offset + 8) {  // without the bounds check, this compiles to one load
    const auto* bytes = reinterpret_cast<const unsigned char*>(text.data()) + offset;
    const auto at = [&](unsigned i) { return std::uint64_t{bytes[i]} << (56 - 8 * i); };
    return at(0) | at(1) | at(2) | at(3) | at(4) | at(5) | at(6) | at(7);
  }
  for (std::size_t i = offset; i < offset + 8; ++i) {
    number = number << 8U | (i < text.size() ? static_cast<unsigned char>(text[i]) : 0U);
  }
  return number;
}

/// Orders like `bytes`, which it does not own.
struct SortKey {
  std::uint64_t high = 0;
  std::uint64_t low = 0;
  std::string_view bytes;

  static SortKey of(std::string_view key) noexcept {
    return {leading_number(key), leading_number(key, 8), key};
  }

  friend bool operator==(const SortKey& a, const SortKey& b) noexcept {
    return a.low == b.low && a.high == b.high && a.bytes == b.bytes;
  }
  friend bool operator<(const SortKey& a, const SortKey& b) noexcept {
    if (a.high != b.high) return a.high < b.high;
    return a.low != b.low ? a.low < b.low : a.bytes < b.bytes;
  }
};

}  // namespace peerq::storage
