#pragma once
// Keeps a braced list of two strings from compiling as one string. Not part of the API.
//
// `std::string_view` and `std::string` read `{"a", "b"}` as the bytes between two unrelated pointers, and
// `{"a", {}}` as an empty string. So a call that takes arbitrary bytes as one of these, or that has a batch
// form, also has a deleted overload with a `PointerPair` in that place. A `BodyView` refuses such lists
// itself. Names need no overload, because validation refuses the terminator of the first string.
//
// If the compiler has led you here, pass a `std::vector<Message>` for several messages, or
// `std::string_view(first, last)` for a range.
#include "peerq/base/header_begin.ipp"

#include <type_traits>

namespace peerq::detail {

template <class T>
concept CharPointer = std::is_same_v<std::decay_t<T>, const char*> || std::is_same_v<std::decay_t<T>, char*>;

/// `{buffer, end}`, as after `std::to_chars`, is a real range.
template <class First, class Last>
concept BufferAndEnd =
    std::is_array_v<std::remove_reference_t<First>> && std::is_same_v<std::decay_t<First>, char*> &&
    std::is_same_v<std::remove_cvref_t<Last>, char*>;

template <class First, class Last>
concept TwoStrings = CharPointer<First> && CharPointer<Last> && !BufferAndEnd<First, Last>;

struct PointerPair {
  struct EmptyBraces {};

  template <class First, class Last>
    requires TwoStrings<First, Last>
  PointerPair(First&&, Last&&) {}
  PointerPair(const char*, EmptyBraces) {}
};

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
