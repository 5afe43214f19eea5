#pragma once
// The timer tables: lease deadlines, rate timers, and wall-clock timers, both exact and in far buckets.
//
// Timers more than `limits::far_due_span` ahead wait in buckets, in message order. Exact keys would be
// written at random, and LMDB keeps every dirty page in memory; a timer wheel would need memory for every
// message.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstdint>
#include <optional>

#include "peerq/engine/commands/query.hpp"
#include "peerq/engine/queue/state/entry_context.hpp"
#include "peerq/engine/queue/state/helpers.hpp"
#include "peerq/engine/queue/state/queue_context.hpp"
#include "peerq/engine/queue/state/token_bucket.hpp"
#include "peerq/engine/rows/lower_bound.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// The value of `GroupTimerRow::Key::group` for the timer of a queue's redrive.
inline constexpr std::uint64_t redrive_timer = ~std::uint64_t{0};

/// Stores timers and finds those that are due; `Sweeper` acts on them. Every insert must go through this
/// class, which keeps a lower bound for each table. A timer row may be erased directly.
///
/// The `take_due_*` methods charge the entry's due budget and leave the row in its table. They return nothing
/// if no timer is due or the budget is used up.
template <Tables T>
class Timers {
 public:
  Timers(T& tables, EntryContext& entry) noexcept : tables_(tables), entry_(entry) {}

  void insert_lease_deadline(const MessageKey& key, LeaseTime deadline) {
    const LeaseDueRow::Key due{deadline, key.queue, key.sequence};
    tables_.template insert<LeaseDueRow>(due, LeaseDueRow{});
    lease_due_.note(due);
  }

  void insert_wall_timer(const WallDueRow::Key& key) {
    tables_.template insert<WallDueRow>(key, WallDueRow{});
    wall_due_.note(key);
    if (!is_expiry(key.kind)) delay_due_.note(key);
  }

  /// Stores a delay or time-to-live timer: exactly if it is near, otherwise in a far bucket.
  void insert_message_timer(const WallDueRow::Key& key) {
    const std::uint64_t bucket = FarDueRow::bucket_of(key.at);
    if (bucket <= FarDueRow::near_at(entry_.wall())) return insert_wall_timer(key);
    const FarDueRow::Key far{bucket, key.queue, key.sequence, key.kind};
    tables_.template insert<FarDueRow>(far, FarDueRow{});
    far_due_.note(far);
  }

  /// A timer that has become near may still be in its far bucket.
  void erase_message_timer(const WallDueRow::Key& key) {
    const FarDueRow::Key far{FarDueRow::bucket_of(key.at), key.queue, key.sequence, key.kind};
    const FarDueRow::Key behind{far.bucket, far.queue, far.sequence.next(), WallDue::delay};
    const bool is_far = !far_due_.nothing_before(behind) && tables_.template find<FarDueRow>(far);
    if (is_far) return tables_.template erase<FarDueRow>(far);
    tables_.template erase<WallDueRow>(key);
  }

  void insert_rate_timer(const GroupTimerRow::Key& key) {
    tables_.template insert<GroupTimerRow>(key, GroupTimerRow{});
    rate_due_.note(key);
  }

  /// Makes sure that the group's token bucket is checked again no later than `at`.
  void arm_group_timer(QueueContext& queue, std::uint64_t number, GroupRow& row, LeaseTime at) {
    if (row.timer.us != 0 && row.timer <= at) return;
    disarm_group_timer(queue, number, row);
    row.timer = at;
    insert_rate_timer({at, queue.id, number});
  }

  void disarm_group_timer(QueueContext& queue, std::uint64_t number, GroupRow& row) {
    if (row.timer.us != 0) tables_.template erase<GroupTimerRow>({row.timer, queue.id, number});
    row.timer = LeaseTime{0};
  }

  /// If the queue's token bucket is empty, sets a timer for its next token so that waiting receivers wake up.
  void arm_queue_timer(QueueContext& queue) {
    const RateLimit& rate = queue.config.options.rate;
    if (queue.row.timer.us != 0 || available_tokens(rate, queue.row.bucket, entry_.lease_now()) > 0) return;
    queue.row.timer = when_filled(rate, queue.row.bucket, token_units, entry_.lease_now());
    insert_rate_timer({queue.row.timer, queue.id, 0});
  }

  /// Makes sure that the retention timer fires no later than a message with this retention base expires.
  void arm_retention(QueueContext& queue, WallTime base) {
    const auto& retention = queue.config.options.retention;
    if (!retention) return;
    const WallTime at = base + *retention;
    if (queue.row.retention_timer.ms == 0 || at < queue.row.retention_timer) arm_retention_at(queue, at);
  }

  void arm_retention_at(QueueContext& queue, WallTime at) {
    disarm_retention(queue);
    queue.row.retention_timer = at;
    insert_wall_timer({at, queue.id, Sequence{0}, WallDue::retention});
  }

  void disarm_retention(QueueContext& queue) {
    if (queue.row.retention_timer.ms == 0) return;
    tables_.template erase<WallDueRow>(
        {queue.row.retention_timer, queue.id, Sequence{0}, WallDue::retention});
    queue.row.retention_timer = WallTime{};
  }

  /// The earliest lease deadline of the shard.
  std::optional<Found<LeaseDueRow>> first_lease() const {
    return lease_due_.first(tables_, {}, LeaseBound::end());
  }

  /// Returns false if no timer is due at the entry's timestamps, and no far timer has become near.
  bool may_be_due() const noexcept {
    return lease_due_.may_be_due(entry_.lease_now()) || rate_due_.may_be_due(entry_.lease_now()) ||
           wall_due_.may_be_due(entry_.wall()) ||
           far_due_.may_be_due(FarDueRow::bucket_of(entry_.wall()) + 1);
  }

  std::optional<LeaseDueRow::Key> take_due_lease() {
    const auto due = lease_due_.first_due(tables_, entry_.lease_now());
    return due && entry_.take_due_row() ? due : std::nullopt;
  }

  /// The earliest deadline of a lease, or `never()`.
  LeaseTime next_lease_due() const { return lease_due_.next_due(tables_); }

  std::optional<GroupTimerRow::Key> take_due_rate_timer() {
    const auto due = rate_due_.first_due(tables_, entry_.lease_now());
    return due && entry_.take_due_row() ? due : std::nullopt;
  }

  std::optional<WallDueRow::Key> take_due_wall_timer() {
    // While expiry is halted, a search past `end` could mean skipping many expiry timers.
    const WallDueRow::Key end{WallTime{entry_.wall().ms + 1}, QueueId{0}, Sequence{0}, WallDue::delay};
    const auto due =
        entry_.header.expiry_halted ? first_unhalted_timer(end) : wall_due_.first_due(tables_, entry_.wall());
    return due && entry_.take_due_row() ? due : std::nullopt;
  }

  /// Turns one timer from a bucket up to `last` into an exact timer. Returns false if there is none or the
  /// due budget is used up.
  bool promote_far_timer(std::uint64_t last) {
    const auto due = far_due_.first_due(tables_, last);
    if (!due || !entry_.take_due_row()) return false;
    const MessageKey key{due->queue, due->sequence};
    const MessageRow row = require_message(tables_, key);
    const WallTime at = due->kind == WallDue::delay ? row.due : row.expires;
    if (FarDueRow::bucket_of(at) != due->bucket) throw_corrupt("a far timer does not match its message", key);
    tables_.template erase<FarDueRow>(*due);
    insert_wall_timer({at, key.queue, key.sequence, due->kind});
    return true;
  }

  /// The earliest times at which one of these tables needs an entry.
  NextDue next_due() const {
    NextDue due;
    due.lease = std::min(lease_due_.next_due(tables_), rate_due_.next_due(tables_));
    if (!entry_.header.expiry_halted) {
      due.wall = wall_due_.next_due(tables_);
    } else if (const auto timer = first_unhalted_timer(WallBound::end())) {
      due.wall = timer->at;
    }
    const std::uint64_t bucket = far_due_.next_due(tables_);
    if (bucket != FarBound::never()) due.wall = std::min(due.wall, FarDueRow::near_from(bucket));
    return due;
  }

 private:
  using LeaseBound = TimerBound<LeaseDueRow, &LeaseDueRow::Key::at>;
  using WallBound = TimerBound<WallDueRow, &WallDueRow::Key::at>;
  using FarBound = TimerBound<FarDueRow, &FarDueRow::Key::bucket>;

  /// Returns whether timers of this kind are halted by `EntryHeader::expiry_halted`.
  static bool is_expiry(WallDue kind) noexcept {
    return kind == WallDue::time_to_live || kind == WallDue::retention;
  }

  /// Returns the first wall-clock timer before `to` that is not an expiry timer (S64).
  std::optional<WallDueRow::Key> first_unhalted_timer(const WallDueRow::Key& to) const {
    while (const auto found = delay_due_.first(tables_, {}, to)) {
      if (!is_expiry(found->key.kind)) return found->key;
      WallDueRow::Key next = found->key;  // `kind` is the last field of the key
      next.kind = static_cast<WallDue>(static_cast<std::uint8_t>(next.kind) + 1);
      delay_due_.skip_to(next);
    }
    return std::nullopt;
  }

  T& tables_;
  EntryContext& entry_;

  mutable LeaseBound lease_due_;
  mutable TimerBound<GroupTimerRow, &GroupTimerRow::Key::at> rate_due_;
  mutable WallBound wall_due_;
  /// Like `wall_due_`, but skips expiry timers. Used while expiry is halted (S64).
  mutable LowerBound<WallDueRow> delay_due_;
  mutable FarBound far_due_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
