#pragma once
// Helpers for row types.

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <type_traits>

#include "adapters/storage/tables/segment_table.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::storage {

using engine::OrderedRows;
using engine::RowList;

/// The sequences of messages form dense runs, so in-memory tables store these rows in segments, not in trees.
template <class Row>
inline constexpr bool is_dense = std::is_same_v<Row, engine::MessageRow>;

inline DenseKey dense(const engine::MessageKey& key) noexcept {
  return {key.queue.value, key.sequence.value};
}
inline DenseKey dense(MessageId id) noexcept { return {id.incarnation.value, id.sequence.value}; }
inline engine::MessageKey message_key(DenseKey key) noexcept {
  return {QueueId(key.queue), Sequence{key.number}};
}

/// An archive that counts the bytes that a row or key takes.
class SizeCounter {
 public:
  static constexpr bool reading = false;

  template <class T>
  void field(const T& value) {
    size_ += sizeof(engine::detail::to_unsigned(engine::detail::number_in(value)));
  }
  void text(std::string_view value) { size_ += sizeof(std::uint32_t) + value.size(); }
  void rest(std::string_view value) { size_ += value.size(); }
  bool more(bool needed) const noexcept { return needed; }

  std::size_t size() const noexcept { return size_; }

 private:
  std::size_t size_ = 0;
};

/// Estimates the heap bytes that a row or key owns; 0 if it contains no strings.
template <class Part>
std::size_t heap_bytes(const Part& part) {
  if constexpr (std::is_trivially_copyable_v<Part>) {
    return 0;
  } else {
    SizeCounter counter;
    Part::layout(counter, part);
    return counter.size();
  }
}

}  // namespace peerq::storage
