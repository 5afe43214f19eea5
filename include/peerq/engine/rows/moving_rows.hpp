#pragma once
// The rows of transfers between shards and of redrives (S39, S41).
//
// A message that leaves for another shard is removed from its queue. A `MovingRow` holds everything but its
// payload, so purging or deleting the queue does not affect it.
//
// The transfers from one queue to another form a numbered *chain*. Each `MovingRow` names the previous
// number, and the target remembers the last number that arrived, so it detects both duplicates and gaps.
// After a restart that lost numbers (S58, S82), a new chain starts above every number ever used.
#include "peerq/base/header_begin.ipp"

#include <array>
#include <compare>
#include <cstdint>
#include <string>

#include "peerq/base/errc.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"
#include "peerq/engine/rows/group_rows.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::engine {
inline namespace v1 {

struct MovingRow {
  struct Key {
    QueueId queue;
    QueueId target;
    std::uint64_t transfer = 0;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.queue);
      archive.field(key.target);
      archive.field(key.transfer);
    }
  };
  static constexpr TableId table = TableId::moving;

  /// The previous number in the chain; 0 starts a new chain.
  std::uint64_t after = 0;
  MessageId id;
  std::uint32_t counted_bytes = 0;
  std::uint32_t attempt = 0;
  std::uint32_t receive_count = 0;
  std::uint8_t priority = 0;
  WallTime arrived;
  WallTime first_sent;
  std::int64_t time_to_live_ms = 0;
  /// True for a redriven message, false for a dead letter.
  bool redriven = false;
  /// The id of that redrive; 0 if no `RedriveRow` counts the message.
  std::uint64_t redrive = 0;
  std::string group;
  /// Must stay the last field, because a note's optional fields extend to the end of the row.
  NoteRow note;

  friend bool operator==(const MovingRow&, const MovingRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.after);
    archive.field(row.id.incarnation);
    archive.field(row.id.sequence);
    archive.field(row.counted_bytes);
    archive.field(row.attempt);
    archive.field(row.receive_count);
    archive.field(row.priority);
    archive.field(row.arrived);
    archive.field(row.first_sent);
    archive.field(row.time_to_live_ms);
    archive.field(row.redriven);
    archive.field(row.redrive);
    archive.text(row.group);
    NoteRow::layout(archive, row.note);
  }
};

/// The last number in the chain between two queues. The source keeps an `out` row and the target an `in` row.
struct TransferRow {
  enum class Way : std::uint8_t { out = 0, in = 1 };
  struct Key {
    QueueId queue;
    Way way = Way::out;
    QueueId other;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.queue);
      archive.field(key.way);
      archive.field(key.other);
    }
  };
  static constexpr TableId table = TableId::transfers;

  std::uint64_t last = 0;

  friend bool operator==(const TransferRow&, const TransferRow&) = default;
  static void layout(auto& archive, auto& row) { archive.field(row.last); }
};

/// The running or most recent redrive of a dead-letter queue.
struct RedriveRow {
  using Key = QueueKey;
  static constexpr TableId table = TableId::redrives;

  /// Counts the queue's redrives, starting at 1.
  std::uint64_t id = 0;
  QueueId target;
  /// The name of the source queue to select; empty = all.
  std::string source;
  std::uint32_t causes = 0;
  std::uint32_t rate = 0;
  /// Messages that it may still move.
  std::uint64_t left = 0;
  /// The scan position, and the end of each lane when the redrive started. Later messages are not moved.
  std::uint8_t lane = 0;
  std::uint64_t number = 0;
  std::array<std::uint64_t, limits::lane_count> ends{};
  std::uint64_t moved = 0;
  /// Messages that did not match the filter, or were sent directly to this queue (S73).
  std::uint64_t skipped = 0;
  /// Messages that stay here because their target is deleted or refused them.
  std::uint64_t failed = 0;
  /// The error of the last failed message.
  errc last_error = errc::ok;
  bool finished = false;
  WallTime started;
  TokenBucket bucket;
  /// The time of its `GroupTimerRow`; 0 = none.
  LeaseTime timer;

  friend bool operator==(const RedriveRow&, const RedriveRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.id);
    archive.field(row.target);
    archive.text(row.source);
    archive.field(row.causes);
    archive.field(row.rate);
    archive.field(row.left);
    archive.field(row.lane);
    archive.field(row.number);
    for (auto& end : row.ends) archive.field(end);
    archive.field(row.moved);
    archive.field(row.skipped);
    archive.field(row.failed);
    archive.field(row.last_error);
    archive.field(row.finished);
    archive.field(row.started);
    TokenBucket::layout(archive, row.bucket);
    archive.field(row.timer);
  }
};

/// Whether the redrive has reached neither its limit nor the end of its scan. If it is finished nonetheless,
/// it was stopped.
inline bool has_work_left(const RedriveRow& row) noexcept {
  return row.left != 0 && (row.lane != 0 || row.number < row.ends[0]);
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
