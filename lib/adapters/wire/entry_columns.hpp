#pragma once
// What an entry's structure holds, for who measures it and for who writes it: both must say the same.

#include <span>
#include <string>

#include "peerq/base/limits.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/rows/layout.hpp"

namespace peerq::wire {

/// Which optional columns a send needs.
struct SendColumns {
  explicit SendColumns(std::span<const engine::SendItem> items) noexcept {
    for (const auto& item : items) {
      priorities |= item.priority != limits::priority_default;
      due |= item.due.ms != 0;
      time_to_live |= item.time_to_live_ms != 0;
      groups |= !item.group_id.empty();
      deduplication |= !item.deduplication_id.empty();
      outcomes |= item.outcome_until.ms != 0;
      duplicates |= item.duplicate_of.incarnation != QueueId();
      unique_keys |= !item.unique_key.empty();
      pasts |= !item.past.empty();
      published |= (item.subject.size() | item.content_id.size()) != 0;
      subscriber_times |= item.has_subscriber_times();
    }
  }
  bool any() const noexcept {
    return priorities || due || time_to_live || groups || deduplication || outcomes || any_rare();
  }
  /// Whether it needs a column that `short_send_extras` lacks.
  bool any_rare() const noexcept {
    return duplicates || pasts || published || unique_keys || subscriber_times;
  }

  bool priorities = false;
  bool due = false;
  bool time_to_live = false;
  bool groups = false;
  bool deduplication = false;
  bool outcomes = false;
  bool duplicates = false;
  bool pasts = false;
  /// The subjects and the content ids.
  bool published = false;
  bool unique_keys = false;
  bool subscriber_times = false;
};

/// The same of a settle.
struct SettleColumns {
  explicit SettleColumns(std::span<const engine::SettleItem> items) noexcept {
    for (const auto& item : items) {
      values |= item.value_ms != -1;
      reasons |= !item.reason.empty();
      results |= !item.result.empty();
    }
  }
  bool values = false;
  bool reasons = false;
  bool results = false;
};

inline bool has_own_idle(const engine::OpenSession& open) noexcept {
  return open.idle_ms != limits::session_idle_default.count();
}

inline engine::Settle erases_of(const engine::Transact::Part& part) noexcept {
  return {.queue = part.queue, .verb = engine::Verb::erase, .items = part.erases};
}

inline engine::Send sends_of(const engine::Transact::Part& part) noexcept {
  return {.queue = part.queue, .items = part.sends};
}

/// For a value that is rare and travels in the layout of the tables.
template <class Row>
std::string row_bytes(const Row& row) {
  std::string bytes;
  engine::encode_row(row, bytes);
  return bytes;
}

/// The words that a command takes outside its `schema::Command`. It must not be a send or a transaction,
/// whose payloads lie behind the structure.
std::size_t measure_by_writing(const engine::CommandBody& body);

}  // namespace peerq::wire
