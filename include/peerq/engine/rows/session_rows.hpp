#pragma once
// The open sessions of a shard, and the replies to their latest requests (S18).
#include "peerq/base/header_begin.ipp"

#include <compare>
#include <string>

#include "peerq/base/ids.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/time.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::engine {
inline namespace v1 {

struct SessionKey {
  SessionId session;

  friend constexpr auto operator<=>(const SessionKey&, const SessionKey&) = default;
  static void layout(auto& archive, auto& key) { archive.field(key.session); }
};

struct SessionRow {
  using Key = SessionKey;
  static constexpr TableId table = TableId::sessions;

  /// When its last request was applied.
  LeaseTime last;
  /// The time of its `SessionTimerRow`, which may be earlier than `end()`.
  LeaseTime timer;
  /// The replies up to this request number have been evicted.
  std::uint64_t forgotten = 0;
  /// The number of stored replies.
  std::uint32_t kept = 0;
  /// The user who opened it. Other users are refused.
  PrincipalId principal = {};
  /// The session ends this long after `last`.
  std::int64_t idle_ms = limits::session_idle_default.count();

  LeaseTime end() const noexcept { return last + Milliseconds(idle_ms); }

  friend bool operator==(const SessionRow&, const SessionRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.last);
    archive.field(row.timer);
    archive.field(row.forgotten);
    archive.field(row.kept);
    const bool own_idle = row.idle_ms != limits::session_idle_default.count();
    if (!archive.more(row.principal.value != 0 || own_idle)) return;
    archive.field(row.principal);
    if (archive.more(own_idle)) archive.field(row.idle_ms);
  }
};

/// Encoded reply of a request (reply_layout.hpp).
struct SessionReplyRow {
  struct Key {
    SessionId session;
    std::uint64_t sequence = 0;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.session);
      archive.field(key.sequence);
    }
  };
  static constexpr TableId table = TableId::session_replies;

  std::string reply;

  friend bool operator==(const SessionReplyRow&, const SessionReplyRow&) = default;
  static void layout(auto& archive, auto& row) { archive.rest(row.reply); }
};

struct SessionTimerRow : KeyOnlyRow {
  struct Key {
    LeaseTime at;
    SessionId session;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.at);
      archive.field(key.session);
    }
  };
  static constexpr TableId table = TableId::session_timers;
};

/// A lease that ends with the session (S70).
struct SessionLeaseRow : KeyOnlyRow {
  struct Key {
    SessionId session;
    QueueId queue;
    Sequence sequence;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.session);
      archive.field(key.queue);
      archive.field(key.sequence);
    }
  };
  static constexpr TableId table = TableId::session_leases;
};

/// How many sessions are open.
struct SessionCountRow {
  using Key = SingleKey;
  static constexpr TableId table = TableId::session_count;

  std::uint64_t open = 0;

  friend bool operator==(const SessionCountRow&, const SessionCountRow&) = default;
  static void layout(auto& archive, auto& row) { archive.field(row.open); }
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
