#pragma once
// The rows and counters that go with each message state; rows/rows.hpp lists them.
//
// The numbers of a lane are dense. Its cursor separates the delivered or examined messages from the fresh
// ones, which therefore need no index row, and a purge is one number per lane. A receive merges fresh and
// ready messages by sequence.
//
// A delayed message ends the lane's run of fresh ones, and later messages get a `ReadyRow` until the cursor
// catches up. Otherwise a million delayed messages would hide what was sent after them. A row per delayed run
// would add a table, and would fragment as messages expire.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/queue/state/attempts.hpp"
#include "peerq/engine/queue/state/entry_context.hpp"
#include "peerq/engine/queue/state/groups.hpp"
#include "peerq/engine/queue/state/helpers.hpp"
#include "peerq/engine/queue/state/outcomes.hpp"
#include "peerq/engine/queue/state/queue_context.hpp"
#include "peerq/engine/queue/state/timers.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// The primitive state transitions. To change a message's state, call `take_out`, then one of the `enter_*`
/// methods or `discard`. The `enter_*` methods write the `MessageRow`.
template <Tables T>
class Messages {
 public:
  Messages(T& tables, const EntryContext& entry, Timers<T>& timers, Groups<T>& groups, Outcomes<T>& outcomes,
           Attempts<T>& attempts) noexcept
      : tables_(tables),
        entry_(entry),
        timers_(timers),
        groups_(groups),
        outcomes_(outcomes),
        attempts_(attempts) {}

  /// Removes the index rows and the count of the message's current state. The caller must then enter another
  /// state, move the message or discard it.
  void take_out(QueueContext& queue, const MessageKey& key, MessageRow& row) {
    erase_state_rows(queue, key, row);
    --queue.counter(row.state);
    const bool was_ready = row.state == MessageState::fresh || row.state == MessageState::ready;
    if (row.group != 0 && was_ready) groups_.remove_ready(queue, key, row);
    if (row.state == MessageState::fresh) {
      LaneRow& lane = queue.lanes[key.sequence.lane()].row;
      if (lane.cursor == key.sequence.number()) ++lane.cursor;
    } else if (row.state == MessageState::ready && row.returned_unseen && row.group == 0) {
      // A lane never leaves its ring, so it would otherwise keep the turn for a message that is sent later.
      auto& returned_turns = queue.lanes[key.sequence.lane()].row.returned_turns;
      if (!returned_turns.empty()) returned_turns.pop_back();
    } else if (row.state == MessageState::in_flight) {
      row.deadline = row.latest_deadline = LeaseTime{};
      row.attempt_token = row.spent_turn = 0;
      row.session = SessionId(0);
      row.remembers_id = false;
      if (queue.config.options.max_in_flight != 0) queue.announce();
      if (row.group != 0) {
        GroupContext& group = groups_.require(queue, row.group);
        if (--group.row.in_flight == 0) group.row.separate_leases = false;
        groups_.place(queue, row.group, group.row);
      }
    }
  }

  /// Inserts a message that was just appended to its lane. It becomes delayed or fresh, or ready if delayed
  /// messages lie between it and the fresh ones. A message with a group is indexed by its group.
  void enter_new(QueueContext& queue, const MessageKey& key, MessageRow& row) {
    LaneRow& lane = queue.lanes[key.sequence.lane()].row;
    if (row.group == 0 && row.due.ms == 0 && !lane.add_fresh()) {
      tables_.template insert<MessageRow>(key, row);
      return enter_ready(queue, key, row);
    }
    arm_time_to_live(key, row);
    if (row.due.ms != 0) {
      if (row.group == 0) lane.add_other();
      row.state = MessageState::delayed;
      ++queue.row.delayed;
      timers_.insert_message_timer({row.due, key.queue, key.sequence, WallDue::delay});
    } else {
      ++queue.row.ready;
      timers_.arm_retention(queue, row.retention_base());
      if (row.group != 0) groups_.add_ready(queue, key, row);
      queue.announce();
    }
    tables_.template insert<MessageRow>(key, row);
  }

  /// Makes a message ready that was returned or kicked, or whose delay has ended.
  void enter_ready(QueueContext& queue, const MessageKey& key, MessageRow& row) {
    row.state = MessageState::ready;
    ++queue.row.ready;
    if (row.group != 0) {
      groups_.add_ready(queue, key, row);
    } else {
      tables_.template insert<ReadyRow>(key, ReadyRow{});
      queue.lanes[key.sequence.lane()].ready.note(key);
    }
    insert_expiry_rows(queue, key, row);
    tables_.template update<MessageRow>(key, row);
    queue.announce();
  }

  /// Delays the message until `row.due`.
  void enter_delayed(QueueContext& queue, const MessageKey& key, MessageRow& row) {
    row.state = MessageState::delayed;
    ++queue.row.delayed;
    timers_.insert_message_timer({row.due, key.queue, key.sequence, WallDue::delay});
    arm_time_to_live(key, row);
    tables_.template update<MessageRow>(key, row);
  }

  /// Leases the message until `row.deadline`. A holder gives up its deduplication id (S96).
  void enter_flight(QueueContext& queue, const MessageKey& key, MessageRow& row) {
    if (row.has_deduplication && holds_ids(queue.config.options)) {
      erase_deduplication_rows(queue, key);
      row.has_deduplication = false;
    }
    row.returned_unseen = false;
    row.state = MessageState::in_flight;
    ++queue.row.in_flight;
    timers_.insert_lease_deadline(key, row.deadline);
    if (row.session.value != 0) {
      tables_.template insert<SessionLeaseRow>({row.session, queue.id, key.sequence}, {});
    }
    if (row.group != 0) {
      GroupContext& group = groups_.require(queue, row.group);
      ++group.row.in_flight;
      if (queue.is_fifo()) {
        tables_.template insert<GroupFlightRow>({queue.id, row.group, key.sequence}, GroupFlightRow{});
      }
      groups_.place(queue, row.group, group.row);
    }
    tables_.template update<MessageRow>(key, row);
  }

  void enter_parked(QueueContext& queue, const MessageKey& key, MessageRow& row) {
    row.state = MessageState::parked;
    ++queue.row.parked;
    tables_.template insert<ParkedRow>(key, ParkedRow{});
    queue.lanes[key.sequence.lane()].parked.note(key);
    insert_expiry_rows(queue, key, row);
    tables_.template update<MessageRow>(key, row);
  }

  /// Changes the lease deadline of an in-flight message.
  void move_deadline(const MessageKey& key, MessageRow& row, LeaseTime deadline) {
    tables_.template erase<LeaseDueRow>({row.deadline, key.queue, key.sequence});
    row.deadline = deadline;
    timers_.insert_lease_deadline(key, deadline);
    tables_.template update<MessageRow>(key, row);
  }

  /// Replaces `before` by `row`, which has the same state, group and priority, but other wall times.
  void move_times(QueueContext& queue, const MessageKey& key, const MessageRow& before,
                  const MessageRow& row) {
    tables_.template update<MessageRow>(key, row);
    if (row.state == MessageState::in_flight) return;
    if (before.expires.ms != 0)
      timers_.erase_message_timer({before.expires, key.queue, key.sequence, WallDue::time_to_live});
    if (row.state == MessageState::ready || row.state == MessageState::parked) {
      tables_.template erase<AgedRow>({key.queue, before.retention_base(), key.sequence});
      return insert_expiry_rows(queue, key, row);
    }
    arm_time_to_live(key, row);
    if (row.state != MessageState::delayed) return timers_.arm_retention(queue, row.retention_base());
    timers_.erase_message_timer({before.due, key.queue, key.sequence, WallDue::delay});
    timers_.insert_message_timer({row.due, key.queue, key.sequence, WallDue::delay});
  }

  /// Deletes a message that was taken out, including its payload.
  void discard(QueueContext& queue, const MessageKey& key, const MessageRow& row) {
    queue.row.bytes -= row.counted_bytes;
    if (row.group != 0) groups_.remove_live(queue, row.group);
    erase_message_rows(queue, key, row);
  }

  /// Deletes a message in any state, and counts it as cancelled.
  void cancel(QueueContext& queue, const MessageKey& key, MessageRow& row) {
    take_out(queue, key, row);
    outcomes_.record(key, row, Fate::cancelled);
    ++queue.row.cancelled;
    discard(queue, key, row);
  }

  /// Cancels a ready message without a note, and gives its place and its deduplication id to `row`, which has
  /// a `foreign_id`. The caller stores the new payload.
  void overwrite(QueueContext& queue, const MessageKey& key, MessageRow before, const MessageRow& row) {
    outcomes_.record(key, before, Fate::cancelled);
    ++queue.row.cancelled;
    queue.row.bytes -= before.counted_bytes;
    tables_.erase_payload(before.id(key));
    if (before.foreign_id != MessageId{}) tables_.template erase<ForeignRow>({queue.id, before.foreign_id});
    tables_.template insert<ForeignRow>({queue.id, row.foreign_id}, ForeignRow{key.sequence});
    if (before.returned_unseen) {  // the new message has had no lease
      tables_.template update<MessageDeduplicationRow>(key, {deduplication_of(key).id});
    }
    move_times(queue, key, before, row);
  }

  /// For a message with `has_deduplication` or `remembers_id`.
  MessageDeduplicationRow deduplication_of(const MessageKey& key) const {
    auto found = tables_.template find<MessageDeduplicationRow>(key);
    if (!found) throw_corrupt("a message has no deduplication id", key);
    return std::move(*found);
  }

  /// For a message with `has_deduplication`. An id that it holds becomes free; a window stays in force.
  [[gnu::noinline]] void erase_deduplication_rows(const QueueContext& queue, const MessageKey& key) {
    if (holds_ids(queue.config.options)) {
      tables_.template erase<DeduplicationRow>({queue.id, deduplication_of(key).id});
    }
    tables_.template erase<MessageDeduplicationRow>(key);
  }

  /// Removes a message that was taken out from its queue, but keeps its payload. Returns the name of its
  /// group, which is empty if it has none.
  std::string detach(QueueContext& queue, const MessageKey& key, const MessageRow& row) {
    std::string group;
    if (row.group != 0) {
      group = groups_.require(queue, row.group).row.name;
      groups_.remove_live(queue, row.group);
    }
    erase_identity_rows(queue, key, row);
    queue.row.bytes -= row.counted_bytes;
    return group;
  }

  /// Erases every row of a message that a purge has already removed from the counters.
  void reclaim(QueueContext& queue, const MessageKey& key, MessageRow row) {
    erase_state_rows(queue, key, row);
    outcomes_.record(key, row, Fate::cancelled);
    erase_message_rows(queue, key, row);
    // Touch the group, so that write-back erases it if it is now empty.
    if (row.group != 0 && !queue.removed) groups_.find(queue, row.group);
  }

  /// Finds the sequence of a message by id. The message may have been purged, so check
  /// `QueueContext::contains`.
  std::optional<Sequence> locate(const QueueContext& queue, MessageId id) const {
    if (id.incarnation == queue.id) {
      const MessageKey key{queue.id, id.sequence};
      const auto row = tables_.template find<MessageRow>(key);
      if (row && row->id(key) == id) return id.sequence;
    }
    const auto foreign = tables_.template find<ForeignRow>({queue.id, id});
    if (!foreign) return std::nullopt;
    return foreign->sequence;
  }

  /// Returns the stored message with this id, unless it was purged. Does not apply what is overdue.
  std::optional<Found<MessageRow>> find_by_id(const QueueContext& queue, MessageId id) const {
    const auto sequence = locate(queue, id);
    if (!sequence || !queue.contains(*sequence)) return std::nullopt;
    const MessageKey key{queue.id, *sequence};
    const auto row = tables_.template find<MessageRow>(key);
    if (!row || row->id(key) != id) return std::nullopt;
    return Found<MessageRow>{key, *row};
  }

  /// The lane's first ready message that is not fresh, or the end of the lane.
  Sequence first_returned(const QueueContext& queue, const LaneContext& lane, std::uint8_t number) const {
    const MessageKey from{queue.id, Sequence::make(number, lane.row.horizon)};
    const MessageKey end{queue.id, Sequence::make(number + 1, 0)};
    const auto found = lane.ready.first(tables_, from, end);
    return found ? found->key.sequence : end.sequence;
  }

  /// Returns the lane's first fresh message if it is before `limit`. Advances the cursor past everything that
  /// is not fresh, charging `budget` for each step.
  std::optional<Found<MessageRow>> fresh_before(QueueContext& queue, std::uint8_t number, Sequence limit,
                                                std::size_t& budget) {
    LaneRow& lane = queue.lanes[number].row;
    const Sequence end = std::min(limit, Sequence::make(number, lane.end_of_fresh()));
    while (Sequence::make(number, lane.cursor) < end && budget > 0) {
      MessageKey key{queue.id, Sequence::make(number, lane.cursor)};
      if (auto row = tables_.template find<MessageRow>(key)) {
        if (row->state == MessageState::fresh) return Found<MessageRow>{key, std::move(*row)};
        ++lane.cursor;
      } else {  // a gap of messages that expired or were deleted ahead of the cursor
        const auto found = tables_.template first<MessageRow>(key, {queue.id, end});
        lane.cursor = found ? found->key.sequence.number() : end.number();
      }
      --budget;
    }
    return std::nullopt;
  }

  /// Describes a delivered message in `grant`.
  void fill_grant(Grant& grant, const MessageKey& key, const MessageRow& row) const {
    grant.queue = key.queue;
    if (row.group != 0) grant.group_id = groups_.name_of(key.queue, row.group);
    grant.lease = {key.sequence, row.attempt};
    grant.priority = priority_of(key, row);
    grant.id = row.id(key);
    grant.receive_count = row.receive_count;
    grant.expired_leases = row.expired_leases;
    grant.keeps_turn = row.spent_turn != 0;
    grant.deadline = row.deadline;
    grant.first_sent = row.first_sent;
    if (row.expires.ms != 0)
      grant.time_to_live_ms = std::max<std::int64_t>(row.expires.ms - entry_.wall().ms, 1);
    grant.payload = tables_.payload(grant.id);
    if (!row.has_note) return;
    const NoteRow note = read_note(tables_, key, row);
    encode_row(note, grant.note);
    grant.source = note.source;
  }

 private:
  void erase_state_rows(QueueContext& queue, const MessageKey& key, const MessageRow& row) {
    const GroupOrderRow::Key order{queue.id, row.group, queue.level_of(row.priority), key.sequence};
    switch (row.state) {
      case MessageState::fresh:
        if (row.group != 0) tables_.template erase<GroupOrderRow>(order);
        break;
      case MessageState::moving: break;
      case MessageState::delayed:
        timers_.erase_message_timer({row.due, key.queue, key.sequence, WallDue::delay});
        break;
      case MessageState::ready:
        if (row.group != 0) {
          tables_.template erase<GroupOrderRow>(order);
        } else {
          tables_.template erase<ReadyRow>(key);
        }
        tables_.template erase<AgedRow>({key.queue, row.retention_base(), key.sequence});
        break;
      case MessageState::parked:
        tables_.template erase<ParkedRow>(key);
        tables_.template erase<AgedRow>({key.queue, row.retention_base(), key.sequence});
        break;
      case MessageState::in_flight:
        tables_.template erase<LeaseDueRow>({row.deadline, key.queue, key.sequence});
        if (row.remembers_id) tables_.template erase<MessageDeduplicationRow>(key);
        if (row.attempt_token != 0) attempts_.remove({queue.id, row.attempt_token}, key.sequence);
        if (row.session.value != 0) {
          tables_.template erase<SessionLeaseRow>({row.session, queue.id, key.sequence});
        }
        if (row.group != 0 && queue.is_fifo()) {
          tables_.template erase<GroupFlightRow>({queue.id, row.group, key.sequence});
        }
        return;  // an in-flight message has no time-to-live timer
    }
    if (row.expires.ms != 0) {
      timers_.erase_message_timer({row.expires, key.queue, key.sequence, WallDue::time_to_live});
    }
  }

  /// Sets the time-to-live timer if the message has a time-to-live.
  void arm_time_to_live(const MessageKey& key, const MessageRow& row) {
    if (row.expires.ms != 0)
      timers_.insert_message_timer({row.expires, key.queue, key.sequence, WallDue::time_to_live});
  }

  /// Indexes a ready or parked message for retention and time-to-live.
  void insert_expiry_rows(QueueContext& queue, const MessageKey& key, const MessageRow& row) {
    const AgedRow::Key aged{key.queue, row.retention_base(), key.sequence};
    tables_.template insert<AgedRow>(aged, AgedRow{});
    queue.aged.note(aged);
    timers_.arm_retention(queue, row.retention_base());
    arm_time_to_live(key, row);
  }

  void erase_message_rows(QueueContext& queue, const MessageKey& key, const MessageRow& row) {
    tables_.erase_payload(row.id(key));
    erase_identity_rows(queue, key, row);
  }

  /// Erases what remains of a message that was taken out, except its payload.
  void erase_identity_rows(QueueContext& queue, const MessageKey& key, const MessageRow& row) {
    if (row.has_note) tables_.template erase<NoteRow>(key);
    if (row.foreign_id.incarnation.value != 0) tables_.template erase<ForeignRow>({queue.id, row.foreign_id});
    if (row.has_deduplication) erase_deduplication_rows(queue, key);
    tables_.template erase<MessageRow>(key);
  }

  T& tables_;
  const EntryContext& entry_;
  Timers<T>& timers_;
  Groups<T>& groups_;
  Outcomes<T>& outcomes_;
  Attempts<T>& attempts_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
