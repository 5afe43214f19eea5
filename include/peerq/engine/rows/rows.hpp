#pragma once
// The rows of messages, and the ids and common keys of all tables. The rows are the engine's whole state:
// what it caches between entries is derived from them. Each row's `layout` gives its bytes (layout.hpp), and
// golden files pin them.
//
// The rows of a message, by state:
//   fresh      MessageRow only; the lane's cursor finds it, so a new message needs no index row
//   delayed    MessageRow, WallDueRow(delay)
//   ready      MessageRow, ReadyRow, AgedRow (it was returned, or its delay has ended)
//   in flight  MessageRow, LeaseDueRow
//   parked     MessageRow, ParkedRow, AgedRow
//   moving     MovingRow only (moving_rows.hpp)
//
// A message with a group has a GroupOrderRow while fresh or ready, and never a ReadyRow. In a FIFO queue it
// has a GroupFlightRow while in flight (group_rows.hpp). In addition, a message has:
// - a WallDueRow(time_to_live) if it has a time-to-live and is not in flight (the lease wins, S40);
// - a NoteRow once it has failed with a reason, or was parked or dead-lettered;
// - a ForeignRow if its id is not its key.
// A FarDueRow stands in for a WallDueRow that is far in the future.
#include "peerq/base/header_begin.ipp"

#include <compare>
#include <cstdint>
#include <string>
#include <type_traits>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"
#include "peerq/engine/commands/config.hpp"
#include "peerq/engine/rows/layout.hpp"

namespace peerq::engine {
inline namespace v1 {

/// The values are stored on disk: never change or reuse one.
enum class TableId : std::uint8_t {
  shard = 1,
  configs = 2,
  queues = 3,
  lanes = 4,
  messages = 5,
  payloads = 6,
  ready = 7,
  parked = 8,
  aged = 9,
  lease_due = 10,
  wall_due = 11,
  notes = 12,
  foreign = 13,
  attempts = 14,
  attempt_ids = 15,
  reclaim = 16,
  epoch = 17,
  group_names = 25,
  groups = 26,
  group_order = 27,
  group_flights = 28,
  ranks = 29,
  group_timers = 30,
  // 31 is reserved for the storage layer's checksums
  deduplication = 32,
  deduplication_ends = 33,
  message_deduplication = 34,
  sessions = 35,
  session_replies = 36,
  session_timers = 37,
  session_leases = 38,
  session_count = 39,
  windows = 40,
  moving = 41,
  transfers = 42,
  redrives = 43,
  outcomes = 44,
  outcome_due = 45,
  schedules = 46,
  schedule_due = 47,
  schedule_count = 48,
  far_due = 49,
  users = 50,
  user_rights = 51,
  schedule_bodies = 52,
  droppable = 53,
  group_marks = 54,
  members = 55,
  catalog_queues = 20,
  catalog_ids = 21,
  catalog_sources = 22,
  catalog_removed = 23,
  catalog_counters = 24,
};

/// The base of a row that has no value, as in an index.
struct KeyOnlyRow {
  friend bool operator==(const KeyOnlyRow&, const KeyOnlyRow&) = default;
  static void layout(auto&, auto&) {}
};

struct MessageKey {
  QueueId queue;
  Sequence sequence;

  friend constexpr auto operator<=>(const MessageKey&, const MessageKey&) = default;
  static void layout(auto& archive, auto& key) {
    archive.field(key.queue);
    archive.field(key.sequence);
  }
};

/// Key of a table with one row.
struct SingleKey {
  friend constexpr auto operator<=>(const SingleKey&, const SingleKey&) = default;
  static void layout(auto&, auto&) {}
};

struct QueueKey {
  QueueId queue;

  friend constexpr auto operator<=>(const QueueKey&, const QueueKey&) = default;
  static void layout(auto& archive, auto& key) { archive.field(key.queue); }
};

struct TextKey {
  std::string text;

  friend auto operator<=>(const TextKey&, const TextKey&) = default;
  static void layout(auto& archive, auto& key) { archive.rest(key.text); }
};

/// The key of something that has a name within its queue.
struct NamedKey {
  QueueId queue;
  std::string name;

  friend auto operator<=>(const NamedKey&, const NamedKey&) = default;
  static void layout(auto& archive, auto& key) {
    archive.field(key.queue);
    archive.rest(key.name);
  }
};

enum class MessageState : std::uint8_t {
  fresh = 0,
  delayed = 1,
  ready = 2,
  in_flight = 3,
  parked = 4,
  moving = 5
};

struct MessageRow {
  using Key = MessageKey;
  static constexpr TableId table = TableId::messages;

  MessageState state = MessageState::fresh;
  /// A `NoteRow` exists.
  bool has_note = false;
  /// The message entered this queue as a dead letter, so its time-to-live does not run.
  bool dead_lettered = false;
  /// It is stored only with a group; otherwise the lane is the priority.
  std::uint8_t priority = limits::priority_default;
  std::uint32_t counted_bytes = 0;
  /// The number of the latest lease. It never decreases, unlike `receive_count`, which counts toward
  /// `max_receives`.
  std::uint32_t attempt = 0;
  std::uint32_t receive_count = 0;
  /// When it arrived in this queue.
  WallTime arrived;
  /// When it was first sent; differs from `arrived` after a move between queues.
  WallTime first_sent;
  /// Due time of a delayed send or of a nack's delay; 0 = never delayed. See also `waiting_since`.
  WallTime due;
  /// End of the time-to-live; 0 = none.
  WallTime expires;
  /// While in flight: the lease's end, and how far it may be extended.
  LeaseTime deadline;
  LeaseTime latest_deadline;
  /// While in flight under an attempt id: the key of the `AttemptRow`; 0 = none.
  std::uint64_t attempt_token = 0;
  /// The message's id if that is not its key; otherwise the incarnation is 0.
  MessageId foreign_id;
  /// The group number; 0 = none.
  std::uint64_t group = 0;
  /// While in flight for a window: the turn that the delivery has spent (S110); 0 = none.
  std::uint64_t spent_turn = 0;
  /// FIFO: the value of `GroupRow::lease` when this message was last leased (S32).
  std::uint64_t group_lease = 0;
  /// While in flight: the session that the lease ends with; 0 = none.
  SessionId session;
  /// A `MessageDeduplicationRow` has its id. With `keep_first` and `keep_last`, it holds that id (S96).
  bool has_deduplication = false;
  /// A requester waits for the outcome, which is not recorded yet (S77).
  bool has_outcome = false;
  /// Only while in flight: it held an id until this lease, and its `MessageDeduplicationRow` is kept (S110).
  bool remembers_id = false;
  /// Never while in flight: nobody saw its latest lease, so the next one is no redelivery (S110).
  bool returned_unseen = false;
  /// How many leases in a row have expired, up to 255. It stays 0 after the first (S71).
  std::uint8_t expired_leases = 0;
  /// The original time-to-live, which a redrive restarts; 0 = none.
  std::int64_t time_to_live_ms = 0;

  /// The time from which retention is counted (S16).
  WallTime retention_base() const noexcept { return due > arrived ? due : arrived; }
  /// The time from which its priority ages. A holder that has taken another's place (S97) keeps that one's
  /// time in `due`, or it would keep the messages behind it from aging.
  WallTime waiting_since() const noexcept {
    return has_deduplication && foreign_id.incarnation.value != 0 ? due : retention_base();
  }
  MessageId id(const MessageKey& key) const noexcept {
    return foreign_id.incarnation.value != 0 ? foreign_id : MessageId{key.queue, key.sequence};
  }
  friend bool operator==(const MessageRow&, const MessageRow&) = default;

  /// Only the fields that differ from their defaults are stored: a fresh message takes 15 bytes.
  static void layout(auto& archive, auto& row) {
    std::uint16_t present = presence(row);
    archive.field(row.state);
    archive.field(present);
    archive.field(row.counted_bytes);
    archive.field(row.arrived);
    row_flags(archive, row, present);
    if (present & 0x0004) archive.field(row.attempt);
    if (present & 0x0008) archive.field(row.receive_count);
    if (present & 0x0010) archive.field(row.first_sent);
    if (present & 0x0020) archive.field(row.due);
    if (present & 0x0040) archive.field(row.expires);
    if (present & 0x0080) {
      archive.field(row.deadline);
      archive.field(row.latest_deadline);
    }
    if (present & 0x0100) archive.field(row.attempt_token);
    if (present & 0x0200) {
      archive.field(row.foreign_id.incarnation);
      archive.field(row.foreign_id.sequence);
    }
    if (present & 0x0400) {
      archive.field(row.group);
      archive.field(row.priority);
    }
    if (present & 0x0800) archive.field(row.group_lease);
    if (present & 0x2000) archive.field(row.session);
    if (present & 0x4000) archive.field(row.time_to_live_ms);
    const bool needs_count = row.expired_leases != 0 || row.spent_turn != 0;
    if (!archive.more(row.remembers_id || row.returned_unseen || needs_count)) return;
    archive.field(row.remembers_id);
    archive.field(row.returned_unseen);
    const bool has_count = archive.more(needs_count);
    if (has_count) archive.field(row.expired_leases);
    const bool has_turn = has_count && archive.more(row.spent_turn != 0);
    if (has_turn) archive.field(row.spent_turn);
    if constexpr (std::remove_reference_t<decltype(archive)>::reading) {
      if (row.remembers_id && row.returned_unseen) archive.refuse();
      // Each row has one encoding, so its last part is never empty.
      if (has_turn && row.spent_turn == 0) archive.refuse();
      if (has_count && !has_turn && row.expired_leases == 0) archive.refuse();
      if (!has_count && row.remembers_id == row.returned_unseen) archive.refuse();
    }
  }

 private:
  static std::uint16_t presence(const MessageRow& row) noexcept {
    unsigned bits = 0;
    if (row.has_note) bits |= 0x0001;
    if (row.dead_lettered) bits |= 0x0002;
    if (row.attempt != 0) bits |= 0x0004;
    if (row.receive_count != 0) bits |= 0x0008;
    if (row.first_sent != row.arrived) bits |= 0x0010;
    if (row.due.ms != 0) bits |= 0x0020;
    if (row.expires.ms != 0) bits |= 0x0040;
    if (row.deadline.us != 0 || row.latest_deadline.us != 0) bits |= 0x0080;
    if (row.attempt_token != 0) bits |= 0x0100;
    if (row.foreign_id.incarnation.value != 0) bits |= 0x0200;
    if (row.group != 0) bits |= 0x0400;
    if (row.group_lease != 0) bits |= 0x0800;
    if (row.has_deduplication) bits |= 0x1000;
    if (row.session.value != 0) bits |= 0x2000;
    if (row.time_to_live_ms != 0) bits |= 0x4000;
    if (row.has_outcome) bits |= 0x8000;
    return static_cast<std::uint16_t>(bits);
  }
  static void row_flags(auto& archive, auto& row, std::uint16_t present) {
    if constexpr (std::remove_reference_t<decltype(archive)>::reading) {
      row.has_note = (present & 0x0001) != 0;
      row.dead_lettered = (present & 0x0002) != 0;
      row.has_deduplication = (present & 0x1000) != 0;
      row.has_outcome = (present & 0x8000) != 0;
      row.first_sent = row.arrived;
    }
  }
};

/// Indexes the ready messages that are not fresh and have no group, in delivery order.
struct ReadyRow : KeyOnlyRow {
  using Key = MessageKey;
  static constexpr TableId table = TableId::ready;
};

struct ParkedRow : KeyOnlyRow {
  using Key = MessageKey;
  static constexpr TableId table = TableId::parked;
};

/// Indexes parked messages, and ready ones that are not fresh, by their retention base.
struct AgedRow : KeyOnlyRow {
  struct Key {
    QueueId queue;
    WallTime base;
    Sequence sequence;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.queue);
      archive.field(key.base);
      archive.field(key.sequence);
    }
  };
  static constexpr TableId table = TableId::aged;
};

/// Lease deadlines, in the order in which they expire (S3).
struct LeaseDueRow : KeyOnlyRow {
  struct Key {
    LeaseTime at;
    QueueId queue;
    Sequence sequence;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.at);
      archive.field(key.queue);
      archive.field(key.sequence);
    }
  };
  static constexpr TableId table = TableId::lease_due;
};

enum class WallDue : std::uint8_t {
  delay = 0,
  time_to_live = 1,
  retention = 2,
  group = 3,   ///< a group's retry delay ends; `sequence` holds the group number
  window = 4,  ///< the queue's delivery window opens or closes
};

/// Wall-clock timers: delays, times-to-live and the retry delays of groups. With sequence 0, each queue also
/// has one timer for its next window change and one for retention. The retention timer may be early but never
/// late.
struct WallDueRow : KeyOnlyRow {
  struct Key {
    WallTime at;
    QueueId queue;
    Sequence sequence;
    WallDue kind = WallDue::delay;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.at);
      archive.field(key.queue);
      archive.field(key.sequence);
      archive.field(key.kind);
    }
  };
  static constexpr TableId table = TableId::wall_due;
};

/// Delay and time-to-live timers that are far in the future, in buckets of `far_due_span`. Within a bucket
/// they are in message order, so timers spread over a day are appended to a few buckets instead of scattered
/// over the table. Shortly before they are due, they become `WallDueRow`s with the exact time from the
/// `MessageRow`.
struct FarDueRow : KeyOnlyRow {
  struct Key {
    std::uint64_t bucket = 0;
    QueueId queue;
    Sequence sequence;
    WallDue kind = WallDue::delay;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.bucket);
      archive.field(key.queue);
      archive.field(key.sequence);
      archive.field(key.kind);
    }
  };
  static constexpr TableId table = TableId::far_due;

  static constexpr std::uint64_t bucket_of(WallTime at) noexcept {
    return at.ms <= 0 ? 0 : static_cast<std::uint64_t>(at.ms) / span;
  }
  /// The last bucket that counts as near.
  static constexpr std::uint64_t near_at(WallTime now) noexcept { return bucket_of(now) + 1; }
  /// The time at which a bucket becomes near.
  static constexpr WallTime near_from(std::uint64_t bucket) noexcept {
    return {bucket == 0 ? 0 : static_cast<std::int64_t>((bucket - 1) * span)};
  }

  static constexpr auto span = static_cast<std::uint64_t>(limits::far_due_span.count());
};

enum class Cause : std::uint8_t {
  none = 0,
  attempts = 1,
  rejected = 2,
  time_to_live = 3,
  retention = 4,
  overflow = 5
};

/// One occasion on which a message was dead-lettered or parked.
struct PastFailure {
  /// The name of the queue that it failed in.
  std::string queue;
  Cause cause = Cause::none;
  /// The start of the latest reason given at that time.
  std::string error;
  std::uint32_t attempts = 0;
  WallTime at;

  friend bool operator==(const PastFailure&, const PastFailure&) = default;
  static void layout(auto& archive, auto& failure) {
    archive.text(failure.queue);
    archive.field(failure.cause);
    archive.text(failure.error);
    archive.field(failure.attempts);
    archive.field(failure.at);
  }
};

/// A message's failure history, and the queues that it came from (S36, S38).
struct NoteRow {
  using Key = MessageKey;
  static constexpr TableId table = TableId::notes;

  /// Why it was dead-lettered or parked.
  Cause cause = Cause::none;
  /// The last reason given by a nack or reject.
  std::string last_error;
  /// The queue that dead-lettered it last, and its name; 0 = none (S72).
  QueueId source;
  std::string source_name;
  /// The queue that dead-lettered it first, and its name.
  QueueId origin;
  std::string origin_name;
  /// The receive count when it was dead-lettered last.
  std::uint32_t attempts = 0;
  WallTime dead_lettered_at;
  /// The latest `limits::failures_kept` failures, oldest first, including the current one.
  std::vector<PastFailure> history;

  friend bool operator==(const NoteRow&, const NoteRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.cause);
    archive.text(row.last_error);
    archive.field(row.source);
    archive.text(row.source_name);
    archive.field(row.origin);
    archive.text(row.origin_name);
    archive.field(row.attempts);
    archive.field(row.dead_lettered_at);
    if (!archive.more(!row.history.empty())) return;
    auto count = static_cast<std::uint8_t>(row.history.size());
    archive.field(count);
    if constexpr (std::remove_reference_t<decltype(archive)>::reading) {
      if (count == 0 || count > limits::failures_kept) return archive.refuse();
      row.history.resize(count);
    }
    for (auto& failure : row.history) PastFailure::layout(archive, failure);
  }
};

/// Maps the id of a message that came from another queue to its sequence in this one.
struct ForeignRow {
  struct Key {
    QueueId queue;
    MessageId id;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.queue);
      archive.field(key.id.incarnation);
      archive.field(key.id.sequence);
    }
  };
  static constexpr TableId table = TableId::foreign;

  Sequence sequence;

  friend bool operator==(const ForeignRow&, const ForeignRow&) = default;
  static void layout(auto& archive, auto& row) { archive.field(row.sequence); }
};

/// The live leases of one receive with an attempt id (S21). The row is erased with the last of them, so it
/// needs no timer.
struct AttemptRow {
  struct Key {
    QueueId queue;
    std::uint64_t token = 0;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.queue);
      archive.field(key.token);
    }
  };
  static constexpr TableId table = TableId::attempts;

  std::string attempt_id;
  std::vector<Sequence> leased;

  friend bool operator==(const AttemptRow&, const AttemptRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.text(row.attempt_id);
    detail::layout_size(archive, row.leased, sizeof(std::uint64_t));
    for (auto& sequence : row.leased) archive.field(sequence);
  }
};

/// Maps an attempt id to the token of its latest `AttemptRow`.
struct AttemptIdRow {
  using Key = NamedKey;
  static constexpr TableId table = TableId::attempt_ids;

  std::uint64_t token = 0;

  friend bool operator==(const AttemptIdRow&, const AttemptIdRow&) = default;
  static void layout(auto& archive, auto& row) { archive.field(row.token); }
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
