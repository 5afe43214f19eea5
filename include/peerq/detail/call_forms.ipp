#pragma once
// The parameter of the overloads that take bytes as a body. Not part of the API.
#include "peerq/base/header_begin.ipp"

#include <array>
#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "peerq/base/bytes.hpp"

namespace peerq::detail {

template <class Range, class Element>
concept SpanOf = std::is_convertible_v<Range, std::span<const Element>>;

template <class Body>
concept TextBody = std::is_convertible_v<Body, std::string_view> || std::is_convertible_v<Body, std::string>;

/// Such a buffer often holds a shorter text, so the caller must say which part to send.
template <class Body>
concept CharArray = std::is_same_v<Body, std::array<char, std::tuple_size<Body>::value>>;

/// Text is excluded, so that a string literal is sent without its terminator.
template <class Body>
concept ByteBody = !TextBody<Body> && !CharArray<std::remove_cvref_t<Body>> &&
                   (SpanOf<Body, std::byte> || SpanOf<Body, unsigned char> || SpanOf<Body, char>);

/// Views a range of bytes as a string, without copying.
struct BodyBytes {
  template <ByteBody Body>
  // NOLINTNEXTLINE(google-explicit-constructor, bugprone-forwarding-reference-overload)
  BodyBytes(Body&& body) {
    using Character = std::conditional_t<SpanOf<Body, char>, char, unsigned char>;
    using Element = std::conditional_t<SpanOf<Body, std::byte>, std::byte, Character>;
    const std::span<const Element> elements = std::forward<Body>(body);
    text = as_text(std::as_bytes(elements));
  }

  std::string_view text;
};

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
