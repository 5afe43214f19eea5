#pragma once
// The characters beyond ASCII that logs and the tool escape. It is not part of the stable API.
#include "peerq/base/header_begin.ipp"

namespace peerq::detail {

/// C1 controls, line separators, and the marks that reverse the direction of the rest of the line.
constexpr bool is_unicode_control(char32_t code) noexcept {
  return (code >= 0x80 && code <= 0x9f) || (code >= 0x2028 && code <= 0x202e) ||
         (code >= 0x2066 && code <= 0x2069);
}

/// The bytes with which DEL and those characters begin in UTF-8.
inline constexpr const char* first_bytes_of_del_and_unicode_controls = "\x7f\xc2\xe2";

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
