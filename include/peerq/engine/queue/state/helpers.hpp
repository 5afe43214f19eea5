#pragma once
// Stateless helpers for error replies and row access, used by all parts of the queue engine.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "peerq/base/errc.hpp"
#include "peerq/base/time.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/queue/state/queue_context.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// Rejects a batch of more than `max` items. `items` completes the detail, as in "messages in a send".
inline void fail_batch_too_large(Reply& reply, std::size_t max, const char* items) {
  fail(reply, errc::batch_too_large, "at most " + std::to_string(max) + " " + items);
}

/// Reports rows that contradict each other, which stops the shard (S55).
[[noreturn]] inline void throw_corrupt(const char* what, const MessageKey& key) {
  throw TablesFailure{Error(errc::corrupt, "the stored state is inconsistent: " + std::string(what) +
                                               " (queue " + std::to_string(key.queue.value) + ", sequence " +
                                               std::to_string(key.sequence.value) + ")")};
}

/// **Errors** queue_not_found if `queue` is null, queue_deleted.
inline Error check_live(const QueueContext* queue) {
  if (queue == nullptr) return errc::queue_not_found;
  return queue->removed ? errc::queue_deleted : errc::ok;
}

/// A message without a group stores no priority: its lane is its priority.
inline std::uint8_t priority_of(const MessageKey& key, const MessageRow& row) noexcept {
  return row.group != 0 ? row.priority : key.sequence.lane();
}

/// Lowers `earliest` to `time`. An empty value stands for no time.
inline void keep_earliest(std::optional<WallTime>& earliest, std::optional<WallTime> time) noexcept {
  if (time && (!earliest || *time < *earliest)) earliest = time;
}

/// Like `first`, but allows `from` to be at or beyond `to`.
template <class Row, class T>
std::optional<Found<Row>> first_between(const T& tables, const typename Row::Key& from,
                                        const typename Row::Key& to) {
  return from < to ? tables.template first<Row>(from, to) : std::nullopt;
}

/// Reads a message that another row refers to. A missing message is corruption.
template <class T>
MessageRow require_message(const T& tables, const MessageKey& key) {
  auto row = tables.template find<MessageRow>(key);
  if (!row) throw_corrupt("a row refers to a missing message", key);
  return std::move(*row);
}

/// Returns an empty note if the message has none.
template <class T>
NoteRow read_note(const T& tables, const MessageKey& key, const MessageRow& row) {
  if (!row.has_note) return {};
  auto note = tables.template find<NoteRow>(key);
  if (!note) throw_corrupt("a message has no note", key);
  return std::move(*note);
}

/// Sets `row.has_note`. The caller writes `row` when the message enters its next state.
template <class T>
void write_note(T& tables, const MessageKey& key, MessageRow& row, const NoteRow& note) {
  write_row<NoteRow>(tables, std::exchange(row.has_note, true), key, note);
}

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
