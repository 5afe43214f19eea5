#pragma once
// The session tables of a shard (S18). They let each request of a session be applied once, however often it
// is retried. Like the engine, the class works on tables that it does not own.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/reply_layout.hpp"
#include "peerq/engine/rows/lower_bound.hpp"
#include "peerq/engine/rows/session_rows.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::engine {
inline namespace v1 {

/// The error for a request that names another user's session.
inline Error foreign_session() { return {errc::permission_denied, "the session is another user's"}; }

template <class T>
class Sessions {
 public:
  explicit Sessions(T& tables) noexcept : tables_(&tables) {}

  /// What to do with a request.
  enum class Verdict : std::uint8_t { run, answered, repeated };

  /// Checks a request and keeps its session alive. With `answered`, `reply` says why it must not run. With
  /// `repeated`, `stored` is its earlier reply.
  Verdict begin(const Origin& origin, LeaseTime now, Reply& reply, StoredReply& stored) {
    auto row = tables_->template find<SessionRow>({origin.session});
    if (!row || row->end() <= now) return refuse(reply, errc::session_expired);
    if (!is_owner(*row, origin.principal)) return refuse(reply, foreign_session());
    row->last = now;
    tables_->template update<SessionRow>({origin.session}, *row);
    if (const auto kept = tables_->template find<SessionReplyRow>({origin.session, origin.sequence})) {
      if (decode_row(as_bytes(kept->reply), stored)) return Verdict::repeated;
      return refuse(reply, errc::outcome_unknown);
    }
    if (origin.sequence <= row->forgotten) {
      return refuse(reply, Error(errc::outcome_unknown,
                                 "the session no longer has the result of this "
                                 "request number, which may have been used before"));
    }
    return Verdict::run;
  }

  /// Stores the reply of a request that ran, evicting the oldest one beyond `limits::session_window`.
  void end(const Origin& origin, const StoredReply& stored) {
    auto row = tables_->template find<SessionRow>({origin.session});
    if (!row) return;  // the request closed the session
    SessionReplyRow kept;
    encode_row(stored, kept.reply);
    tables_->template insert<SessionReplyRow>({origin.session, origin.sequence}, kept);
    if (++row->kept > limits::session_window) evict_oldest_reply(origin.session, *row);
    tables_->template update<SessionRow>({origin.session}, *row);
  }

  /// Replaces the reply that `begin` has found.
  void replace(const Origin& origin, const StoredReply& stored) {
    SessionReplyRow kept;
    encode_row(stored, kept.reply);
    tables_->template update<SessionReplyRow>({origin.session, origin.sequence}, kept);
  }

  /// Opens the session for `principal`, or keeps it alive if it is open.
  /// **Errors** invalid_argument, limit_exceeded, permission_denied.
  Error open(const OpenSession& command, PrincipalId principal, LeaseTime now) {
    const SessionId session = command.session;
    if (session.value == 0) return {errc::invalid_argument, "the session id must not be 0"};
    if (Error error = check_idle(command.idle_ms); error.code != errc::ok) return error;
    if (auto row = tables_->template find<SessionRow>({session})) {
      if (!is_owner(*row, principal)) return foreign_session();
      row->last = now;
      tables_->template update<SessionRow>({session}, *row);
      return {};
    }
    SessionCountRow count = read_count();
    if (count.open >= limits::sessions_max) {
      return limit_reached(limits::sessions_max, "open sessions");
    }
    ++count.open;
    write_count(count);
    const LeaseTime timer = now + Milliseconds(command.idle_ms);
    tables_->template insert<SessionRow>(
        {session}, {.last = now, .timer = timer, .principal = principal, .idle_ms = command.idle_ms});
    insert_timer({timer, session});
    return {};
  }

  std::optional<SessionRow> find(SessionId session) const {
    return tables_->template find<SessionRow>({session});
  }

  /// Up to `max` sessions whose ids follow `after`, in ascending order.
  std::vector<SessionId> list(SessionId after, std::size_t max) const {
    constexpr SessionId greatest(std::numeric_limits<std::uint64_t>::max());
    std::vector<SessionId> ids;
    while (ids.size() < max && after != greatest) {
      const auto row = tables_->template first<SessionRow>({SessionId(after.value + 1)}, {greatest});
      after = row ? row->key.session : greatest;
      if (row || find(greatest)) ids.push_back(after);  // the range excludes its end
    }
    return ids;
  }

  /// Makes the session expire at `now`.
  void expire(SessionId session, LeaseTime now) {
    auto row = tables_->template find<SessionRow>({session});
    if (!row) return;
    tables_->template erase<SessionTimerRow>({row->timer, session});
    row->last = LeaseTime{now.us - Microseconds(Milliseconds(row->idle_ms)).count()};
    row->timer = now;
    tables_->template update<SessionRow>({session}, *row);
    insert_timer({row->timer, session});
  }

  /// Erases the session and returns the number of replies erased with it, or nothing if it does not exist.
  /// The caller must have ended the leases bound to it.
  std::optional<std::size_t> close(SessionId session) {
    const auto row = tables_->template find<SessionRow>({session});
    if (!row) return std::nullopt;
    std::size_t replies = 0;
    const typename SessionReplyRow::Key end{SessionId(session.value + 1), 0};
    typename SessionReplyRow::Key from{session, row->forgotten};
    while (const auto kept = tables_->template first<SessionReplyRow>(from, end)) {
      from = kept->key;
      tables_->template erase<SessionReplyRow>(from);
      ++replies;
    }
    tables_->template erase<SessionTimerRow>({row->timer, session});
    tables_->template erase<SessionRow>({session});
    SessionCountRow count = read_count();
    --count.open;
    write_count(count);
    return replies;
  }

  /// Returns a session that has been idle for too long. Due timers of sessions that are still in use are set
  /// again, each at the cost of one from `budget`. Returns nothing if no session has expired or the budget
  /// ran out.
  std::optional<SessionId> expired(LeaseTime now, std::size_t& budget) {
    for (; budget > 0; --budget) {
      const auto due = timers_.first_due(*tables_, now);
      if (!due) return std::nullopt;
      const SessionId session = due->session;
      auto row = tables_->template find<SessionRow>({session});
      if (!row) return session;
      if (row->end() <= now) return session;
      tables_->template erase<SessionTimerRow>(*due);
      row->timer = row->end();
      tables_->template update<SessionRow>({session}, *row);
      insert_timer({row->timer, session});
    }
    return std::nullopt;
  }

  bool may_be_due(LeaseTime now) const noexcept { return timers_.may_be_due(now); }
  LeaseTime next_timer() const { return timers_.next_due(*tables_); }

 private:
  static bool is_owner(const SessionRow& row, PrincipalId principal) noexcept {
    return row.principal == principal || PEERQ_PLANTED(foreign_session_accepted);
  }
  static Error check_idle(std::int64_t idle_ms) {
    constexpr auto least = limits::session_idle_min.count();
    constexpr auto most = limits::session_idle_max.count();
    if (idle_ms >= least && idle_ms <= most) return {};
    return out_of_range("SessionOptions::idle", Milliseconds(idle_ms), Milliseconds(least),
                        Milliseconds(most));
  }
  static Verdict refuse(Reply& reply, Error error) {
    reply.code = error.code;
    reply.detail = std::move(error.detail);
    return Verdict::answered;
  }
  void insert_timer(const typename SessionTimerRow::Key& key) {
    tables_->template insert<SessionTimerRow>(key, {});
    timers_.note(key);
  }
  void evict_oldest_reply(SessionId session, SessionRow& row) {
    const auto oldest =
        tables_->template first<SessionReplyRow>({session, row.forgotten}, {SessionId(session.value + 1), 0});
    if (!oldest) return;
    row.forgotten = oldest->key.sequence;
    --row.kept;
    tables_->template erase<SessionReplyRow>(oldest->key);
  }
  SessionCountRow read_count() const {
    return tables_->template find<SessionCountRow>(SingleKey{}).value_or(SessionCountRow{});
  }
  void write_count(const SessionCountRow& count) {
    if (tables_->template find<SessionCountRow>(SingleKey{})) {
      tables_->template update<SessionCountRow>(SingleKey{}, count);
    } else {
      tables_->template insert<SessionCountRow>(SingleKey{}, count);
    }
  }

  T* tables_;
  mutable TimerBound<SessionTimerRow, &SessionTimerRow::Key::at> timers_;
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
