#pragma once
// Recognizes well-formed UTF-8.

#include <cstddef>
#include <string_view>

namespace peerq::os {

/// Returns the length of the well-formed UTF-8 sequence at the start of `text`, or 0 if there is none.
inline std::size_t utf8_sequence_length(std::string_view text) noexcept {
  const auto byte_of = [](char c) -> unsigned { return static_cast<unsigned char>(c); };
  if (text.empty()) return 0;
  const unsigned lead = byte_of(text[0]);
  if (lead < 0x80) return 1;
  if (lead < 0xc2 || lead > 0xf4) return 0;
  const std::size_t length = lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4;
  if (text.size() < length) return 0;
  // The range of the second byte excludes overlong forms, surrogates and values above U+10FFFF.
  const unsigned lowest = lead == 0xe0 ? 0xa0 : lead == 0xf0 ? 0x90 : 0x80;
  const unsigned highest = lead == 0xed ? 0x9f : lead == 0xf4 ? 0x8f : 0xbf;
  if (byte_of(text[1]) < lowest || byte_of(text[1]) > highest) return 0;
  for (std::size_t i = 2; i < length; ++i) {
    if ((byte_of(text[i]) & 0xc0) != 0x80) return 0;
  }
  return length;
}

}  // namespace peerq::os
