#pragma once
// The two halves of a move between queues, shared by dead-lettering, redrives and transfers between shards.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "peerq/base/limits.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/queue/state/entry_context.hpp"
#include "peerq/engine/queue/state/groups.hpp"
#include "peerq/engine/queue/state/helpers.hpp"
#include "peerq/engine/queue/state/messages.hpp"
#include "peerq/engine/queue/state/queue_cache.hpp"
#include "peerq/engine/queue/state/queue_context.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// A message that is about to enter a queue from another one.
struct IncomingMessage {
  /// The queue that it enters.
  QueueId queue;
  MessageId id;
  std::uint8_t priority = 0;
  /// Empty if it has no group.
  std::string group;
  /// Its row in the previous queue.
  MessageRow row;
  NoteRow note;
  /// A redrive moves it. Otherwise it is a dead letter, unless `came_back` is set.
  bool redriven = false;
  /// Another shard refused it, so it returns to the queue that it left.
  bool came_back = false;
  /// With `came_back`: it enters as parked instead of ready.
  bool parked = false;
};

/// Takes messages out of one queue and appends them to another, keeping their id and payload.
template <Tables T>
class Mover {
 public:
  Mover(T& tables, EntryContext& entry, QueueCache<T>& queues, Groups<T>& groups,
        Messages<T>& messages) noexcept
      : tables_(tables), entry_(entry), queues_(queues), groups_(groups), messages_(messages) {}

  /// Removes a message that was taken out from `queue`, to move it within this shard. Pass the result to
  /// `arrive`.
  IncomingMessage depart(QueueContext& queue, const MessageKey& key, const MessageRow& row, NoteRow note,
                         QueueId target) {
    return {target, row.id(key),    priority_of(key, row), messages_.detach(queue, key, row),
            row,    std::move(note)};
  }

  /// Appends the message to its new queue, ignoring that queue's limits (S38).
  void arrive(const IncomingMessage& incoming) {
    QueueContext& queue = queues_.require(incoming.queue);
    const bool grouped = !incoming.group.empty();
    const std::uint8_t number = grouped ? limits::group_lane : incoming.priority;
    LaneContext& lane = queues_.open_lane(queue, number);
    const MessageKey key{queue.id, Sequence::make(number, lane.row.next++)};
    MessageRow row;
    if (grouped) {
      row.group = groups_.find_or_create(queue, incoming.group);
      row.priority = incoming.priority;
      ++groups_.require(queue, row.group).row.live;
    }
    row.has_note = true;
    row.dead_lettered = !incoming.redriven && !incoming.parked;
    row.counted_bytes = incoming.row.counted_bytes;
    // The attempt never decreases, so a receipt from the old queue is older than every new lease.
    row.attempt = incoming.row.attempt;
    row.arrived = incoming.came_back ? incoming.row.arrived : entry_.wall();
    const bool counted = incoming.came_back || (incoming.redriven && PEERQ_PLANTED(redrive_keeps_count));
    row.receive_count = counted ? incoming.row.receive_count : 0;
    row.first_sent = incoming.row.first_sent;
    row.time_to_live_ms = incoming.row.time_to_live_ms;
    row.foreign_id = incoming.id;
    tables_.template insert<NoteRow>(key, incoming.note);
    tables_.template insert<ForeignRow>({queue.id, incoming.id}, ForeignRow{key.sequence});
    if (!incoming.came_back) ++queue.row.arrived;
    queue.row.bytes += row.counted_bytes;
    enter(queue, key, incoming, row);
    if (incoming.redriven) pass_on(queue, key);
  }

  /// For a message that has just joined its group other than by a send. If the part has handed the group
  /// over, the message follows like a redriven one, because only one part may deliver a group (S86).
  void pass_on(QueueContext& queue, const MessageKey& key) {
    if (queue.config.role.successors.empty()) return;
    MessageRow row = require_message(tables_, key);
    const QueueId successor =
        row.group != 0 ? queue.successor_of(groups_.require(queue, row.group).row.name) : QueueId();
    if (successor == QueueId()) return;
    NoteRow note = read_note(tables_, key, row);
    messages_.take_out(queue, key, row);
    MovingRow moving = take_moving(queue, key, row, std::move(note));
    moving.redriven = true;
    append_to_chain(queue, successor, std::move(moving));
  }

  /// Turns a message that was taken out into a `MovingRow`, which waits until another shard accepts it. The
  /// payload stays here. `redrive` is the id of the redrive that moves it, 0 for a bulk action, or none for a
  /// dead letter.
  void start_transfer(QueueContext& queue, const MessageKey& key, MessageRow& row, QueueId target,
                      NoteRow note, std::optional<std::uint64_t> redrive) {
    MovingRow moving = take_moving(queue, key, row, std::move(note));
    moving.redriven = redrive.has_value();
    moving.redrive = redrive.value_or(0);
    append_to_chain(queue, target, std::move(moving));
  }

 private:
  MovingRow take_moving(QueueContext& queue, const MessageKey& key, const MessageRow& row, NoteRow note) {
    MovingRow moving;
    moving.id = row.id(key);
    moving.counted_bytes = row.counted_bytes;
    moving.attempt = row.attempt;
    moving.receive_count = row.receive_count;
    moving.priority = priority_of(key, row);
    moving.arrived = row.retention_base();  // in case it comes back
    moving.first_sent = row.first_sent;
    moving.time_to_live_ms = row.time_to_live_ms;
    moving.note = std::move(note);
    moving.group = messages_.detach(queue, key, row);
    ++queue.row.moving;
    queue.row.moving_bytes += row.counted_bytes;
    return moving;
  }

  /// Stores the row under the next transfer number from `queue` to `target`.
  void append_to_chain(QueueContext& queue, QueueId target, MovingRow moving) {
    const TransferRow::Key key{queue.id, TransferRow::Way::out, target};
    const auto before = tables_.template find<TransferRow>(key);
    const std::uint64_t floor = queues_.epoch().number_floor;
    moving.after = before && before->last >= floor ? before->last : 0;
    const TransferRow now{std::max(before ? before->last : 0, floor) + 1};
    write_row<TransferRow>(tables_, before.has_value(), key, now);
    tables_.template insert<MovingRow>({queue.id, target, now.last}, moving);
    if (entry_.effects->moving.empty() || entry_.effects->moving.back() != queue.id)
      entry_.effects->moving.push_back(queue.id);
  }

  /// Enters the message like a newly sent one. A message that came back is older than its position in the
  /// lane, so it cannot be fresh.
  void enter(QueueContext& queue, const MessageKey& key, const IncomingMessage& incoming, MessageRow& row) {
    if (incoming.came_back) {
      if (row.group == 0) queue.lanes[key.sequence.lane()].row.add_other();
      tables_.template insert<MessageRow>(key, row);
      if (incoming.parked) {
        messages_.enter_parked(queue, key, row);
      } else {
        messages_.enter_ready(queue, key, row);
      }
      return;
    }
    if (incoming.redriven) {
      // A message without a past, such as a schedule's run that was passed on, gets the queue's delay.
      const Milliseconds delay = queue.config.options.delay;
      if (delay.count() > 0 && incoming.note == NoteRow{}) row.due = row.arrived + delay;
      const auto& time_to_live = queue.config.options.time_to_live;
      const std::int64_t ms = row.time_to_live_ms != 0 ? row.time_to_live_ms
                              : time_to_live           ? time_to_live->count()
                                                       : 0;
      if (ms > 0) row.expires = row.retention_base() + Milliseconds(ms);
    }
    messages_.enter_new(queue, key, row);
  }

  T& tables_;
  EntryContext& entry_;
  QueueCache<T>& queues_;
  Groups<T>& groups_;
  Messages<T>& messages_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
