#pragma once
// Recurring schedules (S79).
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <string>
#include <tuple>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/queue_options.hpp"
#include "peerq/base/time.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::engine {
inline namespace v1 {

using ScheduleKey = NamedKey;

/// A schedule without its payload. The payload may be large, and every query and run reads or writes this
/// row.
struct ScheduleRow {
  using Key = ScheduleKey;
  static constexpr TableId table = TableId::schedules;

  /// Increases with every change. Runs resolved for another version are ignored.
  std::uint64_t version = 0;
  std::string specification;
  std::string zone;
  MissedRuns missed = MissedRuns::one;
  WallTime anchor;
  /// The send options. The payload is in the `ScheduleBodyRow`.
  std::uint32_t counted_bytes = 0;
  std::uint8_t priority = limits::priority_default;
  std::int64_t time_to_live_ms = 0;
  std::string group;
  /// The next runs in order, resolved by the proposer; the first has a ScheduleDueRow.
  std::vector<WallTime> runs;
  /// The last run that was sent or skipped; initially, when the schedule was put.
  WallTime last;
  std::uint64_t sent = 0;
  /// Runs that the queue refused, or that fell on a full disk.
  std::uint64_t lost = 0;
  /// Missed runs that sent no message, and runs whose deduplication id was held.
  std::uint64_t missed_runs = 0;
  /// During a series of missed runs: whether one catch-up message is owed, and how many runs were sent late.
  bool owes_one = false;
  std::uint32_t caught_up = 0;

  /// Whether both rows have the same settings, ignoring the anchor and the payload.
  bool asks_the_same(const ScheduleRow& other) const {
    const auto asked = [](const ScheduleRow& row) {
      return std::tie(row.specification, row.zone, row.missed, row.counted_bytes, row.priority,
                      row.time_to_live_ms, row.group);
    };
    return asked(*this) == asked(other);
  }

  /// New runs must be later than this.
  WallTime last_known() const noexcept { return runs.empty() ? last : runs.back(); }
  /// Whether another missed run would only be counted and cause no further message.
  bool only_counts_missed() const noexcept {
    if (missed == MissedRuns::one) return owes_one;
    return missed == MissedRuns::none || caught_up >= limits::missed_runs_max;
  }

  friend bool operator==(const ScheduleRow&, const ScheduleRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.version);
    archive.text(row.specification);
    archive.text(row.zone);
    archive.field(row.missed);
    archive.field(row.anchor);
    archive.field(row.counted_bytes);
    archive.field(row.priority);
    archive.field(row.time_to_live_ms);
    archive.text(row.group);
    detail::layout_size(archive, row.runs, sizeof(std::int64_t));
    for (auto& run : row.runs) archive.field(run);
    archive.field(row.last);
    archive.field(row.sent);
    archive.field(row.lost);
    archive.field(row.missed_runs);
    archive.field(row.owes_one);
    archive.field(row.caught_up);
  }
};

/// The encoded message that a schedule sends.
struct ScheduleBodyRow {
  using Key = ScheduleKey;
  static constexpr TableId table = TableId::schedule_bodies;

  std::string payload;
  /// Empty = none (S96). It is not in the `ScheduleRow`, whose bytes older clients read.
  std::string deduplication_id = {};

  friend bool operator==(const ScheduleBodyRow&, const ScheduleBodyRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.text(row.payload);
    if (archive.more(!row.deduplication_id.empty())) archive.text(row.deduplication_id);
  }
};

/// The next run of each schedule.
struct ScheduleDueRow : KeyOnlyRow {
  struct Key {
    WallTime at;
    QueueId queue;
    std::string name;
    friend auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.at);
      archive.field(key.queue);
      archive.rest(key.name);
    }
  };
  static constexpr TableId table = TableId::schedule_due;
};

struct ScheduleCountRow {
  using Key = SingleKey;
  static constexpr TableId table = TableId::schedule_count;

  std::uint64_t count = 0;
  /// The last version assigned to any schedule of the shard.
  std::uint64_t version = 0;

  friend bool operator==(const ScheduleCountRow&, const ScheduleCountRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.count);
    archive.field(row.version);
  }
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
