#pragma once
// The deduplication ids of a queue (S17); with scope `group`, each includes its group. A row outlives its
// message until the window ends. After that it is invisible to every operation and is reclaimed in slices.
//
// With `keep_first` and `keep_last` (S96) there is no `DeduplicationEndRow`. A `DeduplicationRow` and a
// `MessageDeduplicationRow` then refer to each other. A lease erases the first, and keeps the second until
// it ends (S110).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <string>

#include "peerq/base/ids.hpp"
#include "peerq/base/queue_options.hpp"
#include "peerq/base/time.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::engine {
inline namespace v1 {

/// Whether the queue's messages hold their deduplication ids (S96), instead of a window.
inline bool holds_ids(const QueueOptions& options) noexcept {
  return options.deduplication_mode != DeduplicationMode::window;
}

/// The id as its sender gave it. With scope `group`, a stored id starts with the group's length and name.
inline std::string id_as_sent(const QueueOptions& options, const std::string& stored) {
  if (options.deduplication_scope != DeduplicationScope::group || stored.empty()) return stored;
  const std::size_t group_size = static_cast<unsigned char>(stored.front());
  return stored.substr(std::min(1 + group_size, stored.size()));
}

/// The message that was accepted under this id.
struct DeduplicationRow {
  struct Key {
    QueueId queue;
    std::string id;
    friend auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.queue);
      archive.rest(key.id);
    }
  };
  static constexpr TableId table = TableId::deduplication;

  /// For a holder, this is the key of its row, which can differ from its id.
  MessageId message;
  /// The end of the window. For a holder: the latest due time of a replacement (S97).
  WallTime until;

  friend bool operator==(const DeduplicationRow&, const DeduplicationRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.message.incarnation);
    archive.field(row.message.sequence);
    archive.field(row.until);
  }
};

/// Indexes the ids by the end of their window, then by message, so that rows are added at the end of the
/// table and erased from its front.
struct DeduplicationEndRow {
  struct Key {
    QueueId queue;
    WallTime until;
    Sequence message;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.queue);
      archive.field(key.until);
      archive.field(key.message);
    }
  };
  static constexpr TableId table = TableId::deduplication_ends;

  std::string id;

  friend bool operator==(const DeduplicationEndRow&, const DeduplicationEndRow&) = default;
  static void layout(auto& archive, auto& row) { archive.text(row.id); }
};

/// A message's deduplication id, kept while it is in the queue that it was sent to, so that a cancel can
/// forget the id.
struct MessageDeduplicationRow {
  using Key = MessageKey;
  static constexpr TableId table = TableId::message_deduplication;

  std::string id;
  /// The value of `QueueRow::received` at a holder's first lease; 0 before that. The holders of an id get
  /// their first leases in the order of their sends, so this tells which of two is older (S110).
  std::uint64_t first_lease = 0;
  /// During a lease: the `DeduplicationRow::until` that the holder had.
  WallTime latest_due = {};

  friend bool operator==(const MessageDeduplicationRow&, const MessageDeduplicationRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.text(row.id);
    if (!archive.more(row.first_lease != 0)) return;
    archive.field(row.first_lease);
    archive.field(row.latest_due);
  }
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
