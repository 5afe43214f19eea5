#pragma once
// What readers of heads have in common. All of it throws `Malformed`, which ends in `guarded`.

#include <entry.capnp.h>

#include <cstddef>
#include <cstdint>

#include "peerq/base/errc.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/engine/rows/rows.hpp"
#include "wire/segment.hpp"

namespace peerq::wire {

/// Whether a head of `words` can hold so many. A struct that grows keeps the size of its first version here:
/// older sides send it as it was.
template <class Element>
constexpr bool fits(std::size_t count, std::size_t words) noexcept {
  return count <= words / capnp::sizeInWords<Element>();
}

/// The enumerator with this number; `last`: the highest there is.
template <class Enum>
Enum enumerator(unsigned number, Enum last, const char* what) {
  require(number <= static_cast<unsigned>(last), what);
  return static_cast<Enum>(number);
}

/// An error that this version does not know stays what it is: its texts say so (base/errc.hpp).
inline errc error_numbered(std::uint16_t number) {
  return enumerator(number, errc{0xff}, "an invalid error code");
}

inline engine::MessageState message_state(std::uint8_t number) {
  return enumerator(number, engine::MessageState::moving, "an unknown state");
}

inline MessageId message_id(schema::Kick::Id::Reader id) {
  return {QueueId(id.getIncarnation()), Sequence{id.getSequence()}};
}

}  // namespace peerq::wire
