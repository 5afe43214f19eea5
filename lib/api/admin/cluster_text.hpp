#pragma once
// Formats a cluster id for display.

#include <string>

#include "peerq/base/ids.hpp"

namespace peerq::detail {

/// 32 hex digits.
inline std::string text_of(const ClusterId& cluster) {
  static constexpr char digits[] = "0123456789abcdef";
  std::string out;
  for (const std::byte one : cluster.bytes) {
    out.push_back(digits[std::to_integer<unsigned>(one) >> 4U]);
    out.push_back(digits[std::to_integer<unsigned>(one) & 15U]);
  }
  return out;
}

}  // namespace peerq::detail
