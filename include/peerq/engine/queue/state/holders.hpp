#pragma once
// The messages that hold deduplication ids under `keep_first` and `keep_last` (S96).
//
// An id becomes free when its holder is leased or erased. A holder that was purged or has expired keeps its
// rows until the background work reaches it, but no longer counts. A leased message remembers its id, and
// takes it back if it returns unseen (S110).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <optional>
#include <string>

#include "peerq/base/assert.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/queue/state/deduplication.hpp"
#include "peerq/engine/queue/state/entry_context.hpp"
#include "peerq/engine/queue/state/helpers.hpp"
#include "peerq/engine/queue/state/messages.hpp"
#include "peerq/engine/queue/state/queue_context.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

struct Holder {
  MessageKey key;
  MessageRow row;
  /// No replacement becomes due later than this (S97).
  WallTime latest_due;
};

/// Whether the item will hold its deduplication id if it is stored.
inline bool is_unique(const QueueContext& queue, const SendItem& item) noexcept {
  return holds_ids(queue.config.options) && !compared_id(queue.config.options, item).empty();
}

inline bool keeps_last(const QueueContext& queue) noexcept {
  return queue.config.options.deduplication_mode == DeduplicationMode::keep_last;
}

/// Finds and records the holder of each id.
template <Tables T>
class Holders {
 public:
  Holders(T& tables, EntryContext& entry, Messages<T>& messages) noexcept
      : tables_(tables), entry_(entry), messages_(messages) {}

  /// The message that holds the item's id at `now`.
  std::optional<Holder> find(const QueueContext& queue, const SendItem& item, WallTime now) const {
    if (!is_unique(queue, item)) return std::nullopt;
    return live_holder(queue, look_up(queue, item), now);
  }

  /// Gives the item's id to a new message, whose row has `has_deduplication` set.
  void assign(const QueueContext& queue, const SendItem& item, Sequence sequence, WallTime latest_due) {
    if (const auto outdated = look_up(queue, item)) free_outdated(queue, *outdated);
    tables_.template insert<DeduplicationRow>(key_, {{queue.id, sequence}, latest_due});
    tables_.template insert<MessageDeduplicationRow>({queue.id, sequence}, {key_.id});
  }

  /// The id that the message holds, as its sender gave it, or an empty string.
  std::string id_of(const QueueContext& queue, const MessageKey& key, const MessageRow& row) const {
    if (!row.has_deduplication || !holds_ids(queue.config.options)) return {};
    return id_as_sent(queue.config.options, messages_.deduplication_of(key).id);
  }

  /// Frees the id of a holder whose lease has just been counted, but remembers it. The caller writes `row`.
  [[gnu::noinline]] void suspend(const QueueContext& queue, const MessageKey& key, MessageRow& row) {
    PEERQ_ASSERT(row.has_deduplication && queue.row.received != 0);
    MessageDeduplicationRow own = messages_.deduplication_of(key);
    const DeduplicationRow::Key id{queue.id, own.id};
    const auto known = tables_.template find<DeduplicationRow>(id);
    if (!known) throw_corrupt("the id of a holder is missing", key);
    if (own.first_lease == 0) own.first_lease = queue.row.received;
    own.latest_due = known->until;
    tables_.template erase<DeduplicationRow>(id);
    tables_.template update<MessageDeduplicationRow>(key, own);
    row.has_deduplication = false;
    row.remembers_id = true;
  }

  /// Gives a message that has returned unseen the id that it remembered. If another one waits with that id,
  /// the mode decides which of them is cancelled (S110).
  [[gnu::noinline]] void restore(QueueContext& queue, const MessageKey& key, const MessageRow& row,
                                 const MessageDeduplicationRow& own) {
    PEERQ_ASSERT(row.state == MessageState::ready && !row.has_deduplication);
    Holder returned{key, row, own.latest_due};
    const DeduplicationRow::Key id{queue.id, own.id};
    const auto known = tables_.template find<DeduplicationRow>(id);
    if (auto other = live_holder(queue, known, entry_.wall())) {
      if (other->row.state == MessageState::parked) return;  // it will not run in place of this one
      const auto other_lease = messages_.deduplication_of(other->key).first_lease;
      const bool is_other_newer = other_lease == 0 || other_lease > own.first_lease;
      if (is_other_newer == keeps_last(queue)) {
        absorb(queue, *other, returned);
        return tables_.template update<DeduplicationRow>(id, {known->message, other->latest_due});
      }
      absorb(queue, returned, *other);
    } else if (known) {
      free_outdated(queue, *known);
    }
    returned.row.has_deduplication = true;
    tables_.template update<MessageRow>(key, returned.row);
    tables_.template insert<DeduplicationRow>(id, {{queue.id, key.sequence}, returned.latest_due});
    tables_.template insert<MessageDeduplicationRow>(key, own);
  }

 private:
  std::optional<Holder> live_holder(const QueueContext& queue, const std::optional<DeduplicationRow>& known,
                                    WallTime now) const {
    if (!known || !queue.contains(known->message.sequence)) return std::nullopt;
    const MessageKey key{queue.id, known->message.sequence};
    if (PEERQ_PLANTED(id_has_two_holders) && key.sequence.number() % 2 == 1) return std::nullopt;
    const MessageRow row = require_message(tables_, key);
    if (entry_.expiry_cause(queue, row, now) != Cause::none) return std::nullopt;
    return Holder{key, row, known->until};
  }

  /// Takes the id from a holder that was purged or has expired.
  void free_outdated(const QueueContext& queue, const DeduplicationRow& outdated) {
    const MessageKey former{queue.id, outdated.message.sequence};
    MessageRow row = require_message(tables_, former);
    messages_.erase_deduplication_rows(queue, former);
    row.has_deduplication = false;
    tables_.template update<MessageRow>(former, row);
  }

  /// Cancels `loser`. The survivor now stands for both sends, so it gets the later expiry.
  void absorb(QueueContext& queue, Holder& survivor, Holder& loser) {
    const MessageRow before = survivor.row;
    MessageRow& row = survivor.row;
    const bool both_expire = row.expires.ms != 0 && loser.row.expires.ms != 0;
    row.expires = both_expire ? std::max(row.expires, loser.row.expires) : WallTime{};
    // Retention counts from the due time. Under `keep_last` the survivor is the younger one anyway.
    const WallTime base = std::min(loser.row.retention_base(), entry_.wall());
    if (queue.config.options.retention && !keeps_last(queue) && base > row.retention_base()) row.due = base;
    // A job that was moved beyond the old cap keeps its own (S97).
    if (row.due <= std::max(loser.latest_due, entry_.wall()))
      survivor.latest_due = std::min(survivor.latest_due, loser.latest_due);
    messages_.move_times(queue, survivor.key, before, row);
    messages_.cancel(queue, loser.key, loser.row);
  }

  std::optional<DeduplicationRow> look_up(const QueueContext& queue, const SendItem& item) const {
    key_.queue = queue.id;
    Deduplication<T>::write_stored_id(queue, item, key_.id);
    return tables_.template find<DeduplicationRow>(key_);
  }

  T& tables_;
  EntryContext& entry_;
  Messages<T>& messages_;

  /// The key of the last `look_up`. Keeping it saves an allocation for each.
  mutable DeduplicationRow::Key key_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
