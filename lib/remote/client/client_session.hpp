#pragma once
// The session whose sequence numbers let the server apply a resent call only once (S18).
//
// The copies of a process that are restored from one memory snapshot, its *clones*, share this session. If
// they went on with the same numbers, the server would take one clone's call for the repeat of another's. A
// mark on first attempts could not prevent that: a clone writes its first call to a dead connection, and then
// truly repeats it. So the numbers of each write begin after a random gap.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "remote/client/call_table.hpp"

namespace peerq::remote {

/// Tracks a client's current session, and the earlier sessions that are still to be closed. This class builds
/// the requests that open and close sessions, and its owner sends them. **Thread** one at a time.
class ClientSession {
 public:
  using Requests = std::vector<std::shared_ptr<node::SessionRequest>>;

  /// If `is_for_data` is set, sessions are opened only in the data shard.
  explicit ClientSession(bool is_for_data = false) noexcept : is_for_data_(is_for_data) {}

  /// Returns whether `assign` may be called. If not, further calls need a new session. The result is false if
  /// no session is open, or if the oldest pending call is too many calls behind. In the second
  /// case, more calls could make the server forget its reply to that oldest call, because it remembers only
  /// the latest replies of a session. The reply is needed if the call is resent.
  bool can_assign(const CallTable& calls);
  /// Leaves out a number of sequence numbers that depends on `random`.
  void leave_gap(std::uint64_t random) noexcept;
  /// Gives the call the next sequence number.
  void assign(PendingCall& call) noexcept;
  /// Returns whether any of the requests that open the current session is still unanswered.
  bool is_opening() const noexcept { return current_.replies_awaited != 0; }

  /// Retires the current session as `close` does, and makes `id` the current session. Returns the requests
  /// that close retired sessions, followed by the requests that open `id`.
  Requests open(SessionId id, const CallTable& calls, SteadyTime now);
  /// Retires the current session, which means that it gets no new calls. Returns the requests that close the
  /// retired sessions. A retired session with a pending call stays open, because the server must still be
  /// able to report that call's outcome.
  Requests close(const CallTable& calls, SteadyTime now);
  /// Records the result of a request for session `id`. Opening a session takes one request for each shard.
  /// When the last of them has its result, returns ok or the error that kept the session from opening.
  /// Otherwise returns `nullopt`.
  std::optional<Error> on_reply(SessionId id, const Error& error);
  /// Records that the server has reported session `id` as expired.
  void on_expired(SessionId id) noexcept {
    if (id == current_.id) current_.is_open = false;
  }
  /// Returns whether the call has the last number that was assigned.
  bool is_last(const PendingCall& call) const noexcept;
  /// Records that a server has seen `number` in session `id`. Returns true if only a clone can have used it.
  /// The session is then left open for the clone, and gets no more calls of this client.
  bool on_later_number(SessionId id, std::uint64_t number) noexcept;
  /// Drops the current session without closing it. A peer that forwards calls through this client does so
  /// when it becomes the leader and takes its pending calls back (`Client::withdraw`). It then executes them
  /// under their old sequence numbers, so their session must stay open.
  void forget() { current_ = {}; }

 private:
  struct Current {
    /// The session's id, or 0 if there is no current session.
    SessionId id = {};
    /// The last sequence number that was assigned.
    std::uint64_t last = 0;
    /// How many calls have got a sequence number, and how many may before the oldest call is looked up again.
    std::uint64_t assigned = 0;
    std::uint64_t assigned_max = 0;
    /// Whether the session was opened successfully and no shard has reported it as expired. Implies
    /// `replies_awaited == 0`.
    bool is_open = false;
    /// The number of requests from `open` that have not ended yet. A faulty server cannot make the count
    /// underflow, because each request ends exactly once.
    std::size_t replies_awaited = 0;
    /// The first error that prevents the session from opening.
    Error error = {};
  };

  std::span<const ShardId> shards() const noexcept;

  bool is_for_data_;
  Current current_;
  /// Earlier sessions that have not been closed. The current session is never among them.
  std::vector<SessionId> retired_;
};

}  // namespace peerq::remote
