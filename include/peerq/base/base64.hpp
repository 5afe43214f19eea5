#pragma once
// Base64 with the standard alphabet (RFC 4648). The HTTP module and the command line tool share these
// functions; they are not part of the stable API. They do not run in constant time.
#include "peerq/base/header_begin.ipp"

#include <optional>
#include <string>
#include <string_view>

#include "peerq/base/export.hpp"

namespace peerq::detail {

/// Whether `=` must fill the text to a multiple of four characters.
enum class Base64Padding { required, optional };

/// Returns text with padding.
PEERQ_API std::string base64_encode(std::string_view bytes);
/// Whether the text can be decoded. White space is not accepted.
PEERQ_API bool is_base64(std::string_view text, Base64Padding padding = Base64Padding::required) noexcept;
/// Returns nothing unless `is_base64(text, padding)`.
PEERQ_API std::optional<std::string> base64_decode(std::string_view text,
                                                   Base64Padding padding = Base64Padding::required);

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
