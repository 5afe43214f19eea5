#pragma once
// Text encodings and digests. Binary data is passed in strings. **Thread** any.

#include <cstddef>
#include <string>
#include <string_view>

#include "peerq/base/encoding.hpp"

namespace peerq::http {

using detail::base64_decode;
using detail::base64_encode;
using detail::is_utf8;
using detail::to_hex;
using detail::utf8_prefix_length;

/// Encodes every byte except letters, digits and `-._~`.
std::string percent_encode(std::string_view bytes);

/// These return lower-case hexadecimal digits.
std::string md5_hex(std::string_view bytes);
std::string sha256_hex(std::string_view bytes);
/// Returns 32 bytes.
std::string hmac_sha256(std::string_view key, std::string_view bytes);
/// The time it takes depends only on the lengths.
bool equal_in_constant_time(std::string_view a, std::string_view b) noexcept;

/// Whether this is UTF-8 with only the characters that XML 1.0, and therefore an SQS message, may contain:
/// tab, line feed, carriage return, U+0020 to U+D7FF, U+E000 to U+FFFD, and U+10000 to U+10FFFF.
bool is_xml_text(std::string_view text) noexcept;
/// Returns the length of such a character at the start of `text`, or 0 if there is none.
std::size_t xml_character_length(std::string_view text) noexcept;

/// Returns a version 4 UUID. It is unique, but not fit to be a secret.
std::string random_uuid();

}  // namespace peerq::http
