#pragma once
// The parameter that takes text or bytes as the body of a message.
#include "peerq/base/header_begin.ipp"

#include <array>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <span>
#include <string_view>
#include <type_traits>
#include <utility>

#include "peerq/base/bytes.hpp"
#include "peerq/detail/pointer_pair.hpp"

namespace peerq {

namespace detail {

template <class Range, class Element>
concept SpanOf = std::is_convertible_v<Range, std::span<const Element>>;

template <class Body>
concept TextBody = std::is_convertible_v<Body, std::string_view>;

/// Such a buffer often holds a shorter text, so the caller must say which part to send.
template <class Body>
concept CharArray = std::is_same_v<Body, std::array<char, std::tuple_size<Body>::value>>;

/// Text is excluded, so that a string literal is sent without its terminator.
template <class Body>
concept ByteBody = !TextBody<Body> && !CharArray<std::remove_cvref_t<Body>> &&
                   (SpanOf<Body, std::byte> || SpanOf<Body, unsigned char> || SpanOf<Body, char>);

/// Matches `{}` as well as a size does.
enum class NoSize : std::uint8_t {};

}  // namespace detail

/// A view of the body of a message, or of the result of a request. Arguments convert to it implicitly, and
/// without a copy. A call reads the bytes before it returns, even if it does not block.
class BodyView {
 public:
  /// An empty body.
  constexpr BodyView() noexcept = default;

  // NOLINTBEGIN(google-explicit-constructor, bugprone-forwarding-reference-overload)
  /// Text that ends at its first NUL. That includes a built-in array of `char`.
  constexpr BodyView(const char* text) : text_(text) {}
  /// A `std::string`, a `std::string_view`, or any other object that converts to the latter.
  template <detail::TextBody Text>
    requires(!std::is_scalar_v<std::decay_t<Text>>)
  constexpr BodyView(Text&& text) {
    const std::string_view converted = std::forward<Text>(text);
    text_ = converted;
  }
  /// A span, vector or array of `std::byte`, `unsigned char` or `char`. For a `std::array` of `char`, pass a
  /// span.
  template <detail::ByteBody Range>
  BodyView(Range&& bytes) {
    using Character = std::conditional_t<detail::SpanOf<Range, char>, char, unsigned char>;
    using Element = std::conditional_t<detail::SpanOf<Range, std::byte>, std::byte, Character>;
    const std::span<const Element> elements = std::forward<Range>(bytes);
    text_ = as_text(std::as_bytes(elements));
  }
  // NOLINTEND(google-explicit-constructor, bugprone-forwarding-reference-overload)

  /// The first `size` bytes at `data`.
  constexpr BodyView(const char* data, std::size_t size) : text_(data, size) {}
  /// The characters between two iterators, or between an array and a pointer into it.
  template <class First, class Last>
    requires std::contiguous_iterator<std::decay_t<First>> &&
             std::sized_sentinel_for<std::decay_t<Last>, std::decay_t<First>> &&
             std::constructible_from<std::string_view, First, Last> && (!detail::TwoStrings<First, Last>)
  constexpr BodyView(First&& first, Last&& last)
      : text_(std::forward<First>(first), std::forward<Last>(last)) {}

  /// `{"a", "b"}` is not one body. Use `send_all` for several messages, or `std::string_view(first, last)`
  /// for a range.
  template <class First, class Last>
    requires detail::TwoStrings<First, Last>
  BodyView(First&&, Last&&) = delete;
  /// `{"a", {}}` would be an empty body. Pass the options as an argument of their own.
  BodyView(const char*, detail::NoSize) = delete;
  /// A null pointer is not a text.
  BodyView(std::nullptr_t) = delete;

  /// Returns the bytes as characters.
  constexpr std::string_view text() const noexcept { return text_; }

 private:
  std::string_view text_;
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
