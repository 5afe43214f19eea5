#pragma once
// Cap'n Proto writes a struct with all its fields, but also reads one that ends early, and gives 0 for the
// missing fields. The structs below are written without their last fields while those are unused, because
// their size matters on a metered link or in the log. A new field of one of them must also be in the
// condition that selects its short form.

#include <capnp/any.h>

#include <cstddef>
#include <cstdint>
#include <optional>

namespace peerq::wire {

struct ShortForm {
  std::uint16_t data_words = 0;
  std::uint16_t pointers = 0;

  constexpr std::size_t words() const noexcept { return std::size_t{data_words} + pointers; }
  constexpr std::optional<ShortForm> only_if(bool suffices) const noexcept {
    if (!suffices) return std::nullopt;
    return *this;
  }

  /// Whether a struct has arrived without any of the later fields.
  bool covers(capnp::AnyStruct::Reader from) const {
    return from.getDataSection().size() <= data_words * sizeof(capnp::word) &&
           from.getPointerSection().size() <= pointers;
  }

  /// Only the fields of the short form may be set: the builder does not check its bounds.
  template <class Schema>
  typename Schema::Builder init(capnp::AnyPointer::Builder pointer) const {
    return pointer.initAsAnyStruct(data_words, pointers).as<Schema>();
  }
};

/// A `Ping` up to `number`, and a `Pong` up to `nowNs`. They are nearly all that an idle connection carries.
inline constexpr ShortForm short_ping{.data_words = 1};
inline constexpr ShortForm short_pong{.data_words = 2};
/// An `Answer` up to `shown`, and its `cause` and `keepsTurns`.
inline constexpr ShortForm short_answer{.data_words = 5, .pointers = 4};
/// A `Send.Extras` up to `outcomeUntilMs`, which every send with a group or a deduplication id has.
inline constexpr ShortForm short_send_extras{.pointers = 6};

}  // namespace peerq::wire
