#pragma once
// Deferred removal of messages and payloads.
//
// Groups are delivered in turn, so their messages are deleted in another order than they are stored in, and
// each removal would rewrite a page of its own. A checkpoint with such scattered deletes only marks the rows
// as erased, in a bitmap for each *span* of 256 consecutive keys. The marked rows of a span are removed
// together, when between half and all of its rows have been erased.
//
//   key   | table 1 | the first 15 bytes of the span's keys |
//   value | bitmap 32 | countdown 2 |
//
// A marked row counts as absent, and is not part of a snapshot. A payload is also marked if its transaction
// has removed enough (payload_remover.hpp), or if an unreadable block keeps it from being removed. These are
// the only reasons to mark one that is stored as a chain.

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "adapters/storage/state/state_store.hpp"

namespace peerq::storage {

/// The table of the bitmaps. It is not one of the engine's tables.
inline constexpr auto erased_table = static_cast<engine::TableId>(57);

/// Deletes count as scattered if a checkpoint has them in at least this many segments of 64 messages.
inline constexpr std::size_t scattered_segments_default = 256;

/// The marks of one span. It is stored only while it has a mark.
struct ErasedSpan {
  /// The size of the keys of messages and payloads. Those of one span differ only in the last byte.
  static constexpr std::size_t key_size = 16;

  /// Bit n is set if the row whose key ends in n is still stored, but erased.
  std::array<std::uint64_t, 4> bits{};
  /// The marked rows are removed when this many more rows of the span have been erased. It is never more than
  /// the rows that are not marked, so an empty span keeps no space. At 0, their removal is overdue.
  std::uint16_t countdown = 0;

  bool has(std::uint8_t last_byte) const noexcept {
    return (bits[last_byte / 64] >> last_byte % 64 & 1U) != 0;
  }
  void toggle(std::uint8_t last_byte) noexcept { bits[last_byte / 64] ^= std::uint64_t{1} << last_byte % 64; }
  bool empty() const noexcept { return bits == decltype(bits){}; }

  /// The key in `erased_table` of the span that contains a key of `table`.
  static std::string key_of(engine::TableId table, Bytes key);

  friend bool operator==(const ErasedSpan&, const ErasedSpan&) = default;
  static void layout(auto& archive, auto& span) {
    for (auto& word : span.bits) archive.field(word);
    archive.field(span.countdown);
  }
};

// These throw engine::TablesFailure.

/// The span that is stored under `span_key`; an empty one if there is none.
ErasedSpan read_erased_span(Snapshot& snapshot, ShardId shard, const std::string& span_key);
/// Like `read_verified_row` and `Snapshot::next`, without the rows that are marked as erased.
std::optional<Bytes> read_live_row(Snapshot& snapshot, ShardId shard, engine::TableId table, Bytes key);
std::optional<Bytes> next_live_key(Snapshot& snapshot, ShardId shard, engine::TableId table, Bytes from,
                                   bool after);

}  // namespace peerq::storage
