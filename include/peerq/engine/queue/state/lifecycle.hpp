#pragma once
// What happens to a message when time passes or its lease ends (S3, S37, S40, S44, S110).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <limits>
#include <optional>
#include <utility>

#include "peerq/base/limits.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/commands/poison_rules.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/queue/state/dead_letters.hpp"
#include "peerq/engine/queue/state/entry_context.hpp"
#include "peerq/engine/queue/state/groups.hpp"
#include "peerq/engine/queue/state/helpers.hpp"
#include "peerq/engine/queue/state/holders.hpp"
#include "peerq/engine/queue/state/messages.hpp"
#include "peerq/engine/queue/state/queue_context.hpp"
#include "peerq/engine/queue/state/returned_turns.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// Whether the lease before this one seems to have expired too (S71). A first expiry stores nothing. The row
/// therefore only shows that there was an earlier attempt, and
/// that no retry delay has ended within the time of two leases.
inline bool follows_expired_lease(const QueueOptions& options, const MessageRow& row, WallTime now) noexcept {
  const auto unused = std::chrono::duration_cast<Milliseconds>(row.latest_deadline - row.deadline);
  return row.receive_count > 1 && row.due + 2 * (options.max_lease_time - unused) <= now;
}

/// Decides a message's next state. The sweep is bounded, so commands use this class to apply what is overdue
/// for the messages that they touch.
template <Tables T>
class Lifecycle {
 public:
  Lifecycle(T& tables, EntryContext& entry, Groups<T>& groups, Messages<T>& messages, Holders<T>& holders,
            DeadLetters<T>& dead_letters) noexcept
      : tables_(tables),
        entry_(entry),
        groups_(groups),
        messages_(messages),
        holders_(holders),
        dead_letters_(dead_letters) {}

  /// Returns the message as of the entry's timestamps (S3), or nothing if it is no longer in this queue.
  std::optional<MessageRow> current(QueueContext& queue, const MessageKey& key) {
    if (!queue.contains(key.sequence)) return std::nullopt;
    auto row = tables_.template find<MessageRow>(key);
    if (row && !catch_up(queue, key, *row)) row.reset();
    return row;
  }

  /// Applies to one message what the sweep would. Returns false if the message left the queue.
  bool catch_up(QueueContext& queue, const MessageKey& key, MessageRow& row) {
    return catch_up_to(entry_.wall(), queue, key, row);
  }

  /// Like `catch_up`, but only up to `wall`, so that timers take effect in time order. `wall` must not be
  /// later than the entry's timestamp.
  bool catch_up_to(WallTime wall, QueueContext& queue, const MessageKey& key, MessageRow& row) {
    if (row.state == MessageState::in_flight) {
      if (row.deadline > entry_.lease_now()) return true;
      if (shares_leases(queue, row.group)) return expire_group_lease(queue, key, row);
      return expire_lease(queue, key, row);
    }
    // A message that becomes due before it expires is ready in between.
    const bool falls_due = row.state == MessageState::delayed && row.due <= wall;
    if (falls_due && entry_.expiry_cause(queue, row, row.due) == Cause::none) {
      messages_.take_out(queue, key, row);
      messages_.enter_ready(queue, key, row);
    }
    const Cause cause = entry_.expiry_cause(queue, row, wall);
    if (cause == Cause::none) return true;
    messages_.take_out(queue, key, row);
    dead_letters_.expire(queue, key, row, cause);
    return false;
  }

  /// Returns a message that was taken out to its queue, or expires it if its time has passed (S40). In a FIFO
  /// queue a delay holds the whole group. Returns false if the message left the queue.
  bool requeue(QueueContext& queue, const MessageKey& key, MessageRow& row, std::int64_t delay_ms) {
    const Cause cause = entry_.expiry_cause(queue, row, entry_.wall());
    if (cause != Cause::none) {
      dead_letters_.expire(queue, key, row, cause);
      return false;
    }
    if (delay_ms > 0 && queue.is_fifo()) {
      GroupRow& group = groups_.require(queue, row.group).row;
      row.due = entry_.wall() + Milliseconds(delay_ms);
      groups_.hold_until(queue, row.group, group, std::max(group.held_until, row.due));
      messages_.enter_ready(queue, key, row);
    } else if (delay_ms > 0) {
      row.due = entry_.wall() + Milliseconds(delay_ms);
      messages_.enter_delayed(queue, key, row);
    } else {
      messages_.enter_ready(queue, key, row);
    }
    return true;
  }

  /// Ends a lease as a failed attempt: a nack, an extension by 0, or a lease expiry. After the last allowed
  /// attempt, the message is dead-lettered or parked (S37). Returns false if it left the queue.
  bool end_attempt(QueueContext& queue, const MessageKey& key, MessageRow& row, std::int64_t delay_ms) {
    messages_.take_out(queue, key, row);
    const std::uint32_t max_receives = queue.config.options.max_receives;
    if (max_receives != 0 && row.receive_count >= max_receives) {
      if (parks_groups(queue.config.options))
        return dead_letters_.park_group(queue, key, row, Cause::attempts);
      return dead_letters_.dead_letter_or_park(queue, key, row, Cause::attempts);
    }
    return requeue(queue, key, row, delay_ms);
  }

  /// Ends a lease without counting the attempt (S20). An unseen message also takes its id and its turn back
  /// (S110).
  void release(QueueContext& queue, const MessageKey& key, MessageRow row, bool is_unseen,
               std::int64_t delay_ms = 0) {
    row.returned_unseen = is_unseen && entry_.rules().returns_unseen();
    std::optional<MessageDeduplicationRow> id;
    if (row.returned_unseen && row.remembers_id) id = messages_.deduplication_of(key);
    const std::uint64_t turn = row.returned_unseen ? row.spent_turn : 0;
    const bool rejoins = turn != 0 && returned_turns_.would_rejoin(queue, row);
    messages_.take_out(queue, key, row);
    if (!PEERQ_PLANTED(release_counts) && row.receive_count > 0) --row.receive_count;
    if (!requeue(queue, key, row, delay_ms)) return;
    if (turn != 0) returned_turns_.add(queue, key, row, turn, rejoins);
    if (id) holders_.restore(queue, key, row, *id);
  }

  /// Call it at the end of a command that releases messages.
  void end_releases(QueueContext& queue) { returned_turns_.finish(queue); }

  /// Whether the group's leases end and are extended together (S44, S87).
  bool shares_leases(QueueContext& queue, std::uint64_t group) {
    return queue.is_fifo() && !groups_.require(queue, group).row.separate_leases;
  }

  /// Requeues the in-flight messages of a FIFO group behind `after`, without counting their attempt (S44).
  /// `is_unseen` is called with the `LeaseRef` of each.
  template <class IsUnseen>
  void requeue_followers(QueueContext& queue, std::uint64_t number, Sequence after, IsUnseen is_unseen) {
    if (!shares_leases(queue, number)) return;
    while (const auto follower = groups_.first_in_flight(queue, number, after.next())) {
      after = *follower;
      const MessageKey key{queue.id, after};
      const MessageRow row = require_message(tables_, key);
      if (row.state != MessageState::in_flight) throw_corrupt("a message in flight is in another state", key);
      release(queue, key, row, is_unseen(LeaseRef{after, row.attempt}));
      if (entry_.followers_left > 0) --entry_.followers_left;
      // The whole group is always requeued. The entry then handles fewer other due rows (S3).
      if (entry_.due_budget > 0) --entry_.due_budget;
    }
  }

 private:
  /// Returns false if the message left the queue.
  bool expire_lease(QueueContext& queue, const MessageKey& key, MessageRow& row) {
    queue.count(EventKind::lease_lapsed);
    if (row.expired_leases != 0) {
      if (row.expired_leases < std::numeric_limits<std::uint8_t>::max()) ++row.expired_leases;
    } else if (entry_.rules().counts_expired_leases() &&
               follows_expired_lease(queue.config.options, row, entry_.wall())) {
      row.expired_leases = 2;
    }
    return end_attempt(queue, key, row, 0);
  }

  /// Handles the expired lease of a FIFO group: only its first message counts the attempt (S44). Reloads
  /// `row`, and returns false if that message left the queue.
  bool expire_group_lease(QueueContext& queue, const MessageKey& key, MessageRow& row) {
    const auto first = groups_.first_in_flight(queue, row.group, Sequence{0});
    if (!first) throw_corrupt("a group has nothing in flight", key);
    const MessageKey head{queue.id, *first};
    MessageRow head_row = require_message(tables_, head);
    expire_lease(queue, head, head_row);
    // Nobody knows how far the receiver got.
    requeue_followers(queue, row.group, head.sequence, [](LeaseRef) { return false; });
    auto now = tables_.template find<MessageRow>(key);
    if (!now) return false;
    row = std::move(*now);
    return true;
  }

  T& tables_;
  EntryContext& entry_;
  Groups<T>& groups_;
  Messages<T>& messages_;
  Holders<T>& holders_;
  DeadLetters<T>& dead_letters_;
  ReturnedTurns<T> returned_turns_{groups_};
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
