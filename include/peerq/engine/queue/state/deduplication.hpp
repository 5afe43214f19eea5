#pragma once
// Deduplication of sends within a window (S17). holders.hpp has the other modes.
//
// The expired ids of an unused queue stay on disk until it is used or deleted.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <utility>

#include "peerq/base/limits.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/queue/state/entry_context.hpp"
#include "peerq/engine/queue/state/helpers.hpp"
#include "peerq/engine/queue/state/queue_cache.hpp"
#include "peerq/engine/queue/state/queue_context.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// Remembers each deduplication id until its window ends.
template <Tables T>
class Deduplication {
 public:
  Deduplication(T& tables, EntryContext& entry, QueueCache<T>& queues) noexcept
      : tables_(tables), entry_(entry), queues_(queues) {}

  static bool applies_to(const QueueContext& queue, const SendItem& item) {
    const QueueOptions& options = queue.config.options;
    return !item.deduplication_id.empty() && options.deduplication_window.count() > 0 && !holds_ids(options);
  }

  /// The key under which the item's id is stored. With scope `group`, it starts with the length and name of
  /// the group.
  static std::string stored_id(const QueueContext& queue, const SendItem& item) {
    std::string out;
    write_stored_id(queue, item, out);
    return out;
  }

  static void write_stored_id(const QueueContext& queue, const SendItem& item, std::string& out) {
    out.clear();
    if (queue.config.options.deduplication_scope == DeduplicationScope::group) {
      out.push_back(static_cast<char>(item.group_id.size()));
      out.append(as_text(item.group_id));
    }
    out.append(as_text(compared_id(queue.config.options, item)));
  }

  /// The message that was accepted under the item's id, if its window is still open.
  std::optional<MessageId> duplicate_of(const QueueContext& queue, const SendItem& item) const {
    if (item.duplicate_of != MessageId{}) return item.duplicate_of;
    if (!applies_to(queue, item)) return std::nullopt;
    key_.queue = queue.id;
    write_stored_id(queue, item, key_.id);
    const auto known = tables_.template find<DeduplicationRow>(key_);
    found_expired_ = known && (known->until <= entry_.wall() ||
                               (entry_.follows_sqs_rules(item) && was_purged(queue, *known)));
    if (!known || found_expired_) return std::nullopt;
    return known->message;
  }

  /// Like `duplicate_of`, as a query at time `now`.
  std::optional<MessageId> sent_as(QueueId id, const SendItem& item, WallTime now) const {
    if (item.duplicate_of != MessageId{}) return item.duplicate_of;
    const QueueContext* queue = queues_.find(id);
    if (queue == nullptr || queue->removed || !applies_to(*queue, item)) return std::nullopt;
    const auto known = tables_.template find<DeduplicationRow>({id, stored_id(*queue, item)});
    if (!known || known->until <= now || (item.sqs_rules && was_purged(*queue, *known))) return std::nullopt;
    return known->message;
  }

  /// Stores the item's id and starts its window. Must directly follow `duplicate_of` for the same item.
  void remember(QueueContext& queue, const SendItem& item, const MessageKey& key, MessageRow& row) {
    if (!applies_to(queue, item)) return;
    if (found_expired_) forget(queue, key_.id);
    const WallTime until = entry_.wall() + queue.config.options.deduplication_window;
    tables_.template insert<DeduplicationRow>(key_, {{queue.id, key.sequence}, until});
    const DeduplicationEndRow::Key end{queue.id, until, key.sequence};
    // Each row borrows the id's buffer in turn, which saves copying it.
    DeduplicationEndRow end_row{std::move(key_.id)};
    tables_.template insert<DeduplicationEndRow>(end, end_row);
    queue.deduplication_ends.note(end);
    MessageDeduplicationRow message_row{std::move(end_row.id)};
    tables_.template insert<MessageDeduplicationRow>(key, message_row);
    key_.id = std::move(message_row.id);
    row.has_deduplication = true;
  }

  /// Forgets the id that this message was sent with, unless a newer message now has it.
  void forget_id_of(QueueContext& queue, const MessageKey& key) {
    if (holds_ids(queue.config.options)) return;  // the id is erased with its holder
    const auto sent = tables_.template find<MessageDeduplicationRow>(key);
    if (!sent) throw_corrupt("a message has no deduplication id", key);
    const auto known = tables_.template find<DeduplicationRow>({queue.id, sent->id});
    if (known && known->message == MessageId{queue.id, key.sequence}) forget(queue, sent->id);
  }

  /// Erases ids whose window has ended, or all ids if the queue is deleted. Returns false if the budget ran
  /// out.
  bool reclaim(QueueContext& queue, std::size_t& budget) {
    const DeduplicationEndRow::Key now{queue.id, entry_.wall() + Milliseconds(1), Sequence{0}};
    const DeduplicationEndRow::Key never{queue.id, WallTime::never(), Sequence{0}};
    while (queue.removed || !queue.deduplication_ends.nothing_before(now)) {
      auto found = queue.deduplication_ends.first(tables_, {queue.id, WallTime{}, Sequence{0}}, never);
      if (!found || !(queue.removed || found->key < now)) return true;
      if (budget == 0) return false;
      --budget;
      tables_.template erase<DeduplicationRow>({queue.id, std::move(found->row.id)});
      tables_.template erase<DeduplicationEndRow>(found->key);
    }
    return true;
  }

  /// Reclaims at most one queue's share of `ids_left`, the number of ids that the entry may still erase.
  void reclaim_slice(QueueContext& queue, std::size_t& ids_left) {
    if (!queue.removed && queue.deduplication_ends.key().until > entry_.wall()) return;
    std::size_t slice = std::min(ids_left, limits::deduplication_slice);
    ids_left -= slice;
    reclaim(queue, slice);
    ids_left += slice;
  }

 private:
  /// Whether the queue has been purged since the id was stored, which ends its window under S87.
  static bool was_purged(const QueueContext& queue, const DeduplicationRow& known) noexcept {
    return !queue.contains(known.message.sequence);
  }

  void forget(QueueContext& queue, const std::string& id) {
    const auto known = tables_.template find<DeduplicationRow>({queue.id, id});
    if (!known) return;
    tables_.template erase<DeduplicationRow>({queue.id, id});
    tables_.template erase<DeduplicationEndRow>({queue.id, known->until, known->message.sequence});
  }

  T& tables_;
  EntryContext& entry_;
  QueueCache<T>& queues_;

  /// The key that `duplicate_of` looked up last, and whether it is still stored although its window has
  /// ended. `remember` continues with both.
  mutable DeduplicationRow::Key key_;
  mutable bool found_expired_ = false;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
