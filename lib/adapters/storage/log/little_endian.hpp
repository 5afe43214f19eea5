#pragma once
// Unaligned little-endian numbers, as the log and the journal store them.

#include <algorithm>
#include <array>
#include <bit>
#include <concepts>
#include <cstddef>
#include <cstring>

namespace peerq::storage {

template <std::unsigned_integral Number>
void put_little_endian(std::byte* out, Number number) noexcept {
  std::memcpy(out, &number, sizeof(number));
  if constexpr (std::endian::native == std::endian::big) std::reverse(out, out + sizeof(number));
}

template <std::unsigned_integral Number>
Number get_little_endian(const std::byte* in) noexcept {
  std::array<std::byte, sizeof(Number)> bytes{};
  std::memcpy(bytes.data(), in, bytes.size());
  if constexpr (std::endian::native == std::endian::big) std::ranges::reverse(bytes);
  return std::bit_cast<Number>(bytes);
}

}  // namespace peerq::storage
