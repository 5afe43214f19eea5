#pragma once
// Lets a released result struct get new fields at its end. A structured binding must name every field, so a
// program that binds the struct would stop compiling. A struct that specializes `released_fields` is bound
// like a tuple of the listed fields instead, which are those of its first release.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <tuple>
#include <type_traits>
#include <utility>

namespace peerq {
namespace detail {

/// A specialization is a function that ties the fields, in their order.
template <class Struct>
inline constexpr std::nullptr_t released_fields = nullptr;

template <class Struct>
concept HasGrown = !std::is_null_pointer_v<decltype(released_fields<Struct>)>;

template <class Struct>
using ReleasedTuple = decltype(released_fields<Struct>(std::declval<Struct&>()));

/// With fmt/ranges.h, fmt has a formatter for every tuple, which would be ambiguous with a program's own
/// `format_as` or partial specialization. It detects a tuple by `tuple_size<T>::value, 0`, which this type
/// makes invalid.
enum FieldCount : std::size_t {};
void operator,(FieldCount, int) = delete;

}  // namespace detail

/// For structured bindings only.
template <std::size_t index, class Struct>
  requires detail::HasGrown<std::remove_cvref_t<Struct>>
constexpr auto&& get(Struct&& value) noexcept {
  auto& field = std::get<index>(detail::released_fields<std::remove_cvref_t<Struct>>(value));
  if constexpr (std::is_lvalue_reference_v<Struct>) {
    return field;
  } else {
    return std::move(field);
  }
}

}  // namespace peerq

template <peerq::detail::HasGrown Struct>
struct std::tuple_size<Struct> {
  static constexpr peerq::detail::FieldCount value{std::tuple_size_v<peerq::detail::ReleasedTuple<Struct>>};
};

template <std::size_t index, peerq::detail::HasGrown Struct>
struct std::tuple_element<index, Struct>
    : std::remove_reference<std::tuple_element_t<index, peerq::detail::ReleasedTuple<Struct>>> {};

#include "peerq/base/header_end.ipp"
