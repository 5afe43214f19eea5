#pragma once
// The digest of a shard's state (I12): a sum over every change that its entries made to the rows. Whoever
// applied the same entries has the same sum, whatever it wrote to disk meanwhile, and whatever it was given
// as a state. One change that differs is never made up for.
//
// Peers of two versions compare theirs too, and who differs from most stops: what a change adds is for ever.
// Fields that are new stand behind `more`, as on disk, and count from when they are used.
//
// Not in it: bodies, which have checksums of their own, and the shard's own row, which is written when the
// peer likes.

#include <cstdint>
#include <string_view>
#include <type_traits>

#include "checksum/checksum.hpp"
#include "peerq/base/bytes.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/engine/layout.hpp"
#include "peerq/engine/queue_rows.hpp"

namespace peerq::storage {

/// Folds the fields of one change into 128 bits: an archive as those of engine/layout.hpp. It is on the way
/// of every message, so no bytes are written for it.
class ChangeHasher {
 public:
  static constexpr bool reading = false;
  explicit ChangeHasher(std::uint64_t kind) noexcept { add(kind); }

  template <class T>
  void field(const T& value) noexcept {
    add(engine::detail::to_unsigned(engine::detail::number_in(value)));
  }
  void text(std::string_view value) noexcept {
    add(value.size());
    rest(value);
  }
  void rest(std::string_view value) noexcept { add(checksum(0, as_bytes(value))); }
  bool more(bool needed) const noexcept { return needed; }

  /// After the last field, once.
  StateDigest finish() noexcept {
    add(0);
    return hash_;
  }

 private:
  void add(std::uint64_t number) noexcept {
    hash_.high = (hash_.high ^ number) * 0x9e37'79b9'7f4a'7c15;
    hash_.high ^= hash_.high >> 32U;
    hash_.low = (hash_.low + number) * 0xd6e8'feb8'6659'fd93;
    hash_.low ^= hash_.low >> 32U;
  }

  StateDigest hash_;
};

/// **Thread** one at a time.
class ChangeDigest {
 public:
  /// `counts`: false where nobody else has the state; then it stays as it is.
  explicit ChangeDigest(bool enabled = true) noexcept : enabled_(enabled) {}

  const StateDigest& value() const noexcept { return sum_; }
  /// Of a state that was found.
  void resume_from(const StateDigest& stored) noexcept { sum_ = stored; }

  template <class Row>
  void put(const typename Row::Key& key, const Row& row) noexcept {
    if constexpr (!std::is_same_v<Row, engine::ShardRow>) {
      if (!enabled_) return;
      ChangeHasher change(kind_of<Row>());
      Row::Key::layout(change, key);
      Row::layout(change, row);
      add(change.finish());
    }
  }
  template <class Row>
  void erase(const typename Row::Key& key) noexcept {
    if (!enabled_) return;
    ChangeHasher change(kind_of<Row>() + erased);
    Row::Key::layout(change, key);
    add(change.finish());
  }

 private:
  /// Above the numbers of all tables.
  static constexpr std::uint64_t erased = 256;

  template <class Row>
  static constexpr std::uint64_t kind_of() noexcept {
    return static_cast<std::uint64_t>(Row::table);
  }
  void add(const StateDigest& change) noexcept {
    sum_.high += change.high;
    sum_.low += change.low;
  }

  bool enabled_;
  StateDigest sum_;
};

}  // namespace peerq::storage
