#pragma once
// Shared by the readers of frames and log entries. Everything here throws `Malformed`, which `guarded`
// catches.

#include <entry.capnp.h>

#include <cstddef>
#include <cstdint>

#include "adapters/wire/segment.hpp"
#include "peerq/base/bytes.hpp"
#include "peerq/base/errc.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/engine/rows/layout.hpp"

namespace peerq::wire {

/// Whether a head of `words` can hold so many.
template <class Element>
constexpr bool fits(std::size_t count, std::size_t words) noexcept {
  return count <= words / schema_words<Element>;
}

/// The enumerator with this number; `last`: the highest there is.
template <class Enum>
Enum enumerator(unsigned number, Enum last, const char* what) {
  require(number <= static_cast<unsigned>(last), what);
  return static_cast<Enum>(number);
}

/// An error that this version does not know stays what it is: its texts say so (base/errc.hpp).
inline constexpr errc errc_max{0xff};
inline errc error_numbered(std::uint16_t number) {
  return enumerator(number, errc_max, "an invalid error code");
}

/// Reads bytes in the layout of the tables.
void read_row(capnp::Data::Reader from, auto& row) {
  require(engine::decode_row(from_data(from), row), "an invalid row");
}

inline MessageId message_id(schema::Kick::Id::Reader id) {
  return {QueueId(id.getIncarnation()), Sequence{id.getSequence()}};
}

/// Calls `set` with each item and its element of an optional column, which is empty or has one for each item.
template <class List, class Items, class Set>
void read_column(const List& column, Items& items, Set set) {
  require(column.size() == 0 || column.size() == items.size(), "wrong column length");
  for (unsigned i = 0; i < column.size(); ++i) set(items[i], column[i]);
}

/// Splits the bytes after a frame's head into payloads.
class PayloadReader {
 public:
  explicit PayloadReader(const SharedBytes& bytes) noexcept : whole_(&bytes), left_(bytes.bytes()) {}

  /// Shares the frame's buffer. Throws `Malformed`.
  SharedBytes take(std::size_t size) {
    const std::size_t padded = words_of(size) * word_size;
    require(padded <= left_.size(), "fewer payloads than announced");
    const Bytes payload = left_.first(size);
    left_ = left_.subspan(padded);
    return size == 0 ? SharedBytes() : whole_->slice(payload);
  }
  bool finished() const noexcept { return left_.empty(); }
  /// Includes what has been taken.
  std::size_t total_size() const noexcept { return whole_->size(); }

 private:
  const SharedBytes* whole_;
  Bytes left_;
};

}  // namespace peerq::wire
