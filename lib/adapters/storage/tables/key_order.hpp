#pragma once
// Branch-free key comparisons, which keep branch mispredictions out of in-memory searches.

#include <cstddef>
#include <cstdint>

#include "peerq/engine/rows/group_rows.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::storage {

/// Equivalent to `a < b`.
template <class Key>
inline bool key_less(const Key& a, const Key& b) noexcept {
  return a < b;
}

inline bool key_less(const engine::MessageKey& a, const engine::MessageKey& b) noexcept {
  const bool tie = (a.queue.value == b.queue.value) & (a.sequence.value < b.sequence.value);
  return (a.queue.value < b.queue.value) | tie;
}

inline bool key_less(const engine::LeaseDueRow::Key& a, const engine::LeaseDueRow::Key& b) noexcept {
  const bool low = (a.queue.value == b.queue.value) & (a.sequence.value < b.sequence.value);
  const bool tie = (a.at.us == b.at.us) & ((a.queue.value < b.queue.value) | low);
  return (a.at.us < b.at.us) | tie;
}

inline bool key_less(const engine::AgedRow::Key& a, const engine::AgedRow::Key& b) noexcept {
  const bool low = (a.base.ms == b.base.ms) & (a.sequence.value < b.sequence.value);
  const bool tie = (a.queue.value == b.queue.value) & ((a.base.ms < b.base.ms) | low);
  return (a.queue.value < b.queue.value) | tie;
}

// One field decides nearly every comparison of the following keys, so the test for that case predicts well.

inline bool key_less(const engine::GroupKey& a, const engine::GroupKey& b) noexcept {
  return a.queue == b.queue ? a.group < b.group : a < b;
}

inline bool key_less(const engine::GroupOrderRow::Key& a, const engine::GroupOrderRow::Key& b) noexcept {
  return a.queue == b.queue && a.group != b.group ? a.group < b.group : a < b;
}

inline bool key_less(const engine::RankRow::Key& a, const engine::RankRow::Key& b) noexcept {
  return a.queue == b.queue && a.level == b.level && a.turn != b.turn ? a.turn < b.turn : a < b;
}

/// The index of the first of `count` ascending keys that is not less than `key`; `count` if there is none.
template <class Key>
inline std::size_t lower_index(const Key* keys, std::size_t count, const Key& key) noexcept {
  const Key* base = keys;
  while (count > 1) {
    const std::size_t half = count / 2;
    base += static_cast<std::size_t>(key_less(base[half - 1], key)) * half;
    count -= half;
  }
  return static_cast<std::size_t>(base - keys) + (count == 1 && key_less(*base, key) ? 1 : 0);
}

}  // namespace peerq::storage
