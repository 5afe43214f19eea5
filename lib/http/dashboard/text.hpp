#pragma once
// Turns arbitrary bytes into something that JSON can carry.

#include <cstddef>
#include <string>
#include <string_view>

namespace peerq::http::dashboard {

std::string to_hex(std::string_view bytes);

/// Returns the length of the longest prefix that is well-formed UTF-8 without a NUL.
std::size_t text_prefix_size(std::string_view bytes) noexcept;

}  // namespace peerq::http::dashboard
