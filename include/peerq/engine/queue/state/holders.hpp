#pragma once
// The messages that hold deduplication ids under `keep_first` and `keep_last` (S96).
//
// `Messages` frees an id when its holder is first leased or is erased. A holder that was purged or has
// expired keeps its rows until the background work reaches it, but no longer counts.
#include "peerq/base/header_begin.ipp"

#include <optional>
#include <string>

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
    const auto known = look_up(queue, item);
    if (!known || !queue.contains(known->message.sequence)) return std::nullopt;
    const MessageKey key{queue.id, known->message.sequence};
    if (PEERQ_PLANTED(id_has_two_holders) && key.sequence.number() % 2 == 1) return std::nullopt;
    const MessageRow row = require_message(tables_, key);
    if (entry_.expiry_cause(queue, row, now) != Cause::none) return std::nullopt;
    return Holder{key, row, known->until};
  }

  /// Gives the item's id to a new message, whose row has `has_deduplication` set.
  void assign(const QueueContext& queue, const SendItem& item, Sequence sequence, WallTime latest_due) {
    if (const auto outdated = look_up(queue, item)) {
      const MessageKey former{queue.id, outdated->message.sequence};
      MessageRow row = require_message(tables_, former);
      messages_.erase_deduplication_rows(queue, former);
      row.has_deduplication = false;
      tables_.template update<MessageRow>(former, row);
    }
    tables_.template insert<DeduplicationRow>(key_, {{queue.id, sequence}, latest_due});
    tables_.template insert<MessageDeduplicationRow>({queue.id, sequence}, {key_.id});
  }

  /// The id that the message holds, as its sender gave it, or an empty string.
  std::string id_of(const QueueContext& queue, const MessageKey& key, const MessageRow& row) const {
    if (!row.has_deduplication || !holds_ids(queue.config.options)) return {};
    const auto held = tables_.template find<MessageDeduplicationRow>(key);
    if (!held) throw_corrupt("a message has no deduplication id", key);
    return id_as_sent(queue.config.options, held->id);
  }

 private:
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
