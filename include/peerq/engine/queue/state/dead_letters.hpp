#pragma once
// Dead-lettering, parking and expiry (S37, S38, S40, S45, S63).
#include "peerq/base/header_begin.ipp"

#include <utility>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/queue/state/entry_context.hpp"
#include "peerq/engine/queue/state/groups.hpp"
#include "peerq/engine/queue/state/helpers.hpp"
#include "peerq/engine/queue/state/messages.hpp"
#include "peerq/engine/queue/state/mover.hpp"
#include "peerq/engine/queue/state/outcomes.hpp"
#include "peerq/engine/queue/state/queue_cache.hpp"
#include "peerq/engine/queue/state/queue_context.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// Disposes of messages that failed or expired. The caller has taken them out (`Messages::take_out`).
template <Tables T>
class DeadLetters {
 public:
  DeadLetters(T& tables, EntryContext& entry, QueueCache<T>& queues, Groups<T>& groups, Outcomes<T>& outcomes,
              Messages<T>& messages, Mover<T>& mover) noexcept
      : tables_(tables),
        entry_(entry),
        queues_(queues),
        groups_(groups),
        outcomes_(outcomes),
        messages_(messages),
        mover_(mover) {}

  /// Returns false if the message left the queue, and true if it was parked there.
  bool dead_letter_or_park(QueueContext& queue, const MessageKey& key, MessageRow& row, Cause cause) {
    if (try_dead_letter(queue, key, row, cause)) return false;
    park(queue, key, row, cause);
    return true;
  }

  /// Dead-letters or discards a message whose time-to-live or retention has passed.
  void expire(QueueContext& queue, const MessageKey& key, MessageRow& row, Cause cause) {
    if (row.group != 0) groups_.note_expiry(queue, row.group, key.sequence);
    if (queue.keeps_expired() && try_dead_letter(queue, key, row, cause)) return;
    outcomes_.record(key, row, Fate::expired, cause);
    ++queue.row.expired;
    queue.count(EventKind::expired);
    messages_.discard(queue, key, row);
  }

  /// Returns false if the queue has no dead-letter queue. A dead-letter queue that is not live on this shard
  /// is either on another shard or deleted; the catalog decides which during the transfer (S41).
  bool try_dead_letter(QueueContext& queue, const MessageKey& key, MessageRow& row, Cause cause) {
    const QueueId id = queue.config.dead_letter;
    if (id.value == 0 || id == queue.id) return false;
    QueueContext* target = queues_.find_other(id);
    if (target != nullptr && target->removed) target = nullptr;
    NoteRow note = dead_letter_note(queue, key, row, cause);
    outcomes_.record(key, row, Fate::failed, cause, note.last_error);
    queue.count(EventKind::dead_lettered);
    if (target == nullptr) {
      mover_.start_transfer(queue, key, row, id, std::move(note), std::nullopt);
    } else {
      move_locally(queue, key, row, std::move(note), queues_.touch(*target));
    }
    return true;
  }

  /// Parks a FIFO group with the failed message at its head, until it is unparked (S45, S63).
  bool park_group(QueueContext& queue, const MessageKey& key, MessageRow& row, Cause cause) {
    record_parking(queue, key, row, cause);
    GroupRow& group = groups_.require(queue, row.group).row;
    if (groups_.park_for(group, key.sequence))
      entry_.effects->parked_groups.push_back({queue.id, group.name, cause == Cause::rejected});
    messages_.enter_ready(queue, key, row);  // even if expired: the failure takes precedence (S40)
    return true;
  }

#ifdef PEERQ_PLANTS
  void release_held_back() {
    for (const IncomingMessage& incoming : std::exchange(held_back_, {})) mover_.arrive(incoming);
  }
#endif

 private:
  NoteRow dead_letter_note(const QueueContext& queue, const MessageKey& key, const MessageRow& row,
                           Cause cause) const {
    NoteRow note = read_note(tables_, key, row);
    add_failure(queue, row, cause, note);
    note.source = queue.id;
    note.source_name = queue.config.name;
    if (note.origin.value == 0) {
      note.origin = note.source;
      note.origin_name = note.source_name;
    }
    note.dead_lettered_at = entry_.wall();
    return note;
  }

  /// Sets the current cause in the note and appends it to the bounded failure history (S38).
  void add_failure(const QueueContext& queue, const MessageRow& row, Cause cause, NoteRow& note) const {
    note.cause = cause;
    note.attempts = row.receive_count;
    if (note.history.size() >= limits::failures_kept) note.history.erase(note.history.begin());
    note.history.push_back({queue.config.name, cause, note.last_error.substr(0, limits::kept_reason_size_max),
                            note.attempts, entry_.wall()});
  }

  /// Moves the message to a dead-letter queue of this shard within one entry (S37).
  void move_locally(QueueContext& queue, const MessageKey& key, MessageRow& row, NoteRow note,
                    QueueContext& target) {
    IncomingMessage incoming = mover_.depart(queue, key, row, std::move(note), target.id);
    queue.row.dead_lettered += PEERQ_PLANTED(counter_drift) ? 2 : 1;
#ifdef PEERQ_PLANTS
    if (PEERQ_PLANTED(dead_letter_in_two_steps)) return held_back_.push_back(std::move(incoming));
#endif
    mover_.arrive(incoming);
  }

  /// Records the failure in the message's note, its outcome and the queue's events.
  void record_parking(QueueContext& queue, const MessageKey& key, MessageRow& row, Cause cause) {
    NoteRow note = read_note(tables_, key, row);
    add_failure(queue, row, cause, note);
    write_note(tables_, key, row, note);
    outcomes_.record(key, row, Fate::failed, cause, note.last_error);
    queue.count(EventKind::parked);
  }

  /// Keeps the message in its queue until an operator kicks it.
  void park(QueueContext& queue, const MessageKey& key, MessageRow& row, Cause cause) {
    record_parking(queue, key, row, cause);
    messages_.enter_parked(queue, key, row);
  }

  T& tables_;
  EntryContext& entry_;
  QueueCache<T>& queues_;
  Groups<T>& groups_;
  Outcomes<T>& outcomes_;
  Messages<T>& messages_;
  Mover<T>& mover_;

#ifdef PEERQ_PLANTS
  /// Dead letters that the planted bug `dead_letter_in_two_steps` holds back until the next entry.
  std::vector<IncomingMessage> held_back_;
#endif
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
