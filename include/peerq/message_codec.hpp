#pragma once
// What the typed handles of typed.hpp require of a codec.
#include "peerq/base/header_begin.ipp"

#include <concepts>
#include <optional>
#include <string>
#include <string_view>

namespace peerq {

/// Converts a `T` to a message body and back. For bytes that are not a `T`, `decode` returns `std::nullopt`
/// or throws.
template <class Codec, class T>
concept MessageCodec = requires(const T& value, std::string_view body) {
  { Codec::encode(value) } -> std::convertible_to<std::string>;
  { Codec::decode(body) } -> std::same_as<std::optional<T>>;
};

template <class T, MessageCodec<T> Codec>
class TypedQueue;
template <class T, MessageCodec<T> Codec>
class TypedTopic;

}  // namespace peerq

#include "peerq/base/header_end.ipp"
