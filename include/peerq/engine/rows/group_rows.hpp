#pragma once
// The rows of message groups (S29, S42-S47). Messages with a group share one lane, numbered in send order,
// and the ready ones are indexed by group.
//
// A group exists while it has a message, is paused, parked, held or waiting, or its token bucket is not full.
// It is *open* if it can deliver: it has a ready message and is not blocked by a FIFO lease, a retry delay, a
// cap, its rate, a pause or parking. Each priority level has a round-robin *ring* of the open groups with
// messages at that level, stored as `RankRow`s ordered by turn. A group that was served moves to the back.
// It has one `RankRow` in each of its rings, under its earliest turn at that level.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <compare>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/queue_options.hpp"
#include "peerq/base/time.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::engine {
inline namespace v1 {

/// The units in one token (S30). At a rate of one thousandth of a token per second, a bucket gains one unit
/// per microsecond.
inline constexpr std::int64_t token_units = 1'000'000'000;

struct TokenBucket {
  std::int64_t units = 0;
  /// The lease time of the last refill; -1 if the bucket was never used and is therefore full.
  LeaseTime at{-1};

  friend bool operator==(const TokenBucket&, const TokenBucket&) = default;
  static void layout(auto& archive, auto& bucket) {
    archive.field(bucket.units);
    archive.field(bucket.at);
  }
};

struct GroupKey {
  QueueId queue;
  /// Unique within the queue and never reused.
  std::uint64_t group = 0;

  friend constexpr auto operator<=>(const GroupKey&, const GroupKey&) = default;
  static void layout(auto& archive, auto& key) {
    archive.field(key.queue);
    archive.field(key.group);
  }
};

/// Maps a group's name to its number.
struct GroupNameRow {
  struct Key {
    QueueId queue;
    std::string name;
    friend auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.queue);
      archive.rest(key.name);
    }
  };
  static constexpr TableId table = TableId::group_names;

  std::uint64_t group = 0;

  friend bool operator==(const GroupNameRow&, const GroupNameRow&) = default;
  static void layout(auto& archive, auto& row) { archive.field(row.group); }
};

/// A position of a group in the ring of one level.
struct LevelTurn {
  std::uint8_t level = 0;
  std::uint64_t turn = 0;

  friend constexpr auto operator<=>(const LevelTurn&, const LevelTurn&) = default;
};

struct GroupRow {
  using Key = GroupKey;
  static constexpr TableId table = TableId::groups;

  std::string name;
  /// Messages by state; `live` counts delayed and parked ones too.
  std::uint64_t live = 0;
  std::uint64_t ready = 0;
  std::uint64_t in_flight = 0;
  /// Ready messages that cannot be received now: all of them if the group is closed, otherwise 0.
  std::uint64_t held = 0;
  /// Its position in the rings that have no `level_turns`, and the levels whose ring it is in (bit n = level
  /// n).
  std::uint64_t turn = 0;
  std::uint16_t ranks = 0;
  /// The levels with a ready message, numbered as in `GroupOrderRow`.
  std::uint16_t levels = 0;
  /// The value of `QueueRow::purges` when the row was last used. If that has changed, the counters are
  /// obsolete (S8).
  std::uint32_t purges = 0;
  /// Increases with each lease of a FIFO group, to detect receipts from an earlier one (S32).
  std::uint64_t lease = 0;
  bool paused = false;
  /// Waits for an operator (S45), or for the expiry of `failed_message`.
  bool parked = false;
  /// End of a retry delay that holds a FIFO group (S46); 0 = none.
  WallTime held_until;
  TokenBucket bucket;
  /// The time of the group's `GroupTimerRow`; 0 = none.
  LeaseTime timer{0};
  /// The first ready message of each level has a DroppableRow.
  bool droppable = false;
  /// The part that had the group before still has messages of it, or has paused it (S86).
  bool waits = false;
  /// Each lease of this FIFO group ends on its own (S87). Never set while nothing is in flight.
  bool separate_leases = false;
  /// The latest due time of the messages that were sent to this FIFO group under S87; 0 = none.
  WallTime last_due = {};
  /// False also for a group that an entry before version 12 parked.
  bool parked_by_failure = false;
  /// With `parked_by_failure`: the message whose expiry unparks the group (S63); 0 = the next to be ready.
  Sequence failed_message = {};
  /// The positions in those of its rings where `turn` does not apply, in order. The last one of a level is
  /// the group's regular turn there (S29). Unseen returns have given back those before it (S110).
  std::vector<LevelTurn> level_turns = {};

  std::span<const LevelTurn> turns_at(std::uint8_t level) const noexcept {
    return std::ranges::equal_range(level_turns, level, {}, &LevelTurn::level);
  }
  /// Its position in the ring of this level.
  std::uint64_t next_turn(std::uint8_t level) const noexcept {
    const auto own = turns_at(level);
    return own.empty() ? turn : own.front().turn;
  }
  void add_turn(LevelTurn added) { level_turns.insert(std::ranges::upper_bound(level_turns, added), added); }

  friend bool operator==(const GroupRow&, const GroupRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.text(row.name);
    for (auto* number : {&row.live, &row.ready, &row.in_flight, &row.held, &row.turn, &row.lease}) {
      archive.field(*number);
    }
    archive.field(row.ranks);
    archive.field(row.levels);
    archive.field(row.purges);
    archive.field(row.paused);
    archive.field(row.parked);
    archive.field(row.held_until);
    TokenBucket::layout(archive, row.bucket);
    archive.field(row.timer);
    const bool has_turns = !row.level_turns.empty();
    const bool has_tail = row.separate_leases || row.last_due.ms != 0 || row.parked_by_failure || has_turns;
    if (archive.more(row.droppable || row.waits || has_tail)) archive.field(row.droppable);
    if (archive.more(row.waits || has_tail)) archive.field(row.waits);
    if (!archive.more(has_tail)) return;
    archive.field(row.separate_leases);
    archive.field(row.last_due);
    if (!archive.more(row.parked_by_failure || has_turns)) return;
    archive.field(row.parked_by_failure);
    archive.field(row.failed_message);
    if (!archive.more(has_turns)) return;
    detail::layout_size(archive, row.level_turns, sizeof(std::uint8_t) + sizeof(std::uint64_t));
    for (auto& one : row.level_turns) {
      archive.field(one.level);
      archive.field(one.turn);
    }
  }
};

/// Indexes the ready messages of a group by level, then by sequence. The level is the priority. In a FIFO
/// queue, where priority does not affect the order, levels are rotated so that the default priority is level
/// 0.
struct GroupOrderRow {
  struct Key {
    QueueId queue;
    std::uint64_t group = 0;
    std::uint8_t level = 0;
    Sequence sequence;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.queue);
      archive.field(key.group);
      archive.field(key.level);
      archive.field(key.sequence);
    }
  };
  static constexpr TableId table = TableId::group_order;

  std::uint8_t priority = 0;

  friend bool operator==(const GroupOrderRow&, const GroupOrderRow&) = default;
  static void layout(auto& archive, auto& row) { archive.field(row.priority); }
};

/// The index for `drop_oldest`: the first ready message at each priority of each group that is not parked.
/// The messages behind it are found through `GroupOrderRow`.
struct DroppableRow : KeyOnlyRow {
  struct Key {
    QueueId queue;
    std::uint8_t priority = 0;
    Sequence sequence;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.queue);
      archive.field(key.priority);
      archive.field(key.sequence);
    }
  };
  static constexpr TableId table = TableId::droppable;
};

/// The `state` of the mark of a group that `waits`. Users cannot list such groups.
inline constexpr GroupState waiting_mark{2};

/// Indexes parked, paused and waiting groups by name. A purge unparks every group, so rows with an older
/// `purges` are obsolete.
struct GroupMarkRow : KeyOnlyRow {
  struct Key {
    QueueId queue;
    GroupState state = GroupState::parked;
    /// For a parked group, `GroupRow::purges`; otherwise 0.
    std::uint32_t purges = 0;
    std::string name;
    friend auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.queue);
      archive.field(key.state);
      archive.field(key.purges);
      archive.rest(key.name);
    }
  };
  static constexpr TableId table = TableId::group_marks;
};

/// Messages of a FIFO group that are in flight.
struct GroupFlightRow : KeyOnlyRow {
  struct Key {
    QueueId queue;
    std::uint64_t group = 0;
    Sequence sequence;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.queue);
      archive.field(key.group);
      archive.field(key.sequence);
    }
  };
  static constexpr TableId table = TableId::group_flights;
};

/// The ring of a level: open groups by turn.
struct RankRow : KeyOnlyRow {
  struct Key {
    QueueId queue;
    std::uint8_t level = 0;
    std::uint64_t turn = 0;
    std::uint64_t group = 0;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.queue);
      archive.field(key.level);
      archive.field(key.turn);
      archive.field(key.group);
    }
  };
  static constexpr TableId table = TableId::ranks;
};

/// A lease-time timer for a token bucket. Group 0 is the queue's own bucket, and the largest number is its
/// redrive.
struct GroupTimerRow : KeyOnlyRow {
  struct Key {
    LeaseTime at;
    QueueId queue;
    std::uint64_t group = 0;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.at);
      archive.field(key.queue);
      archive.field(key.group);
    }
  };
  static constexpr TableId table = TableId::group_timers;
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
