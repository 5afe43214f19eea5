#pragma once
// fmt formatters for errors and message ids; they accept the format specifications of a string. A program
// that includes this header links fmt itself. No other header includes it.
#include "peerq/base/header_begin.ipp"

#include <fmt/format.h>

#include "peerq/base/errc.hpp"
#include "peerq/message.hpp"

/// Formats `error.text()`.
template <>
struct fmt::formatter<peerq::Error> : fmt::formatter<fmt::string_view> {
  template <class Context>
  auto format(const peerq::Error& error, Context& context) const {
    return fmt::formatter<fmt::string_view>::format(error.text(), context);
  }
};

/// Formats the code's name.
template <>
struct fmt::formatter<peerq::errc> : fmt::formatter<fmt::string_view> {
  template <class Context>
  auto format(peerq::errc code, Context& context) const {
    return fmt::formatter<fmt::string_view>::format(peerq::name_of(code), context);
  }
};

/// Formats `to_string(id)`.
template <>
struct fmt::formatter<peerq::MessageId> : fmt::formatter<fmt::string_view> {
  template <class Context>
  auto format(const peerq::MessageId& id, Context& context) const {
    return fmt::formatter<fmt::string_view>::format(peerq::to_string(id), context);
  }
};

#include "peerq/base/header_end.ipp"
