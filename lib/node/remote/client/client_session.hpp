#pragma once
// The session whose sequence numbers let the server apply a resent call only once (S18).

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "remote/client/call_table.hpp"

namespace peerq::remote {

/// Tracks a client's current session and the earlier ones that are still to be closed. It builds the requests
/// that open and close sessions; the owner sends them. **Thread** one at a time.
class ClientSession {
 public:
  using Requests = std::vector<std::shared_ptr<node::SessionRequest>>;

  /// With `is_for_data`, sessions are opened only in the data shard.
  explicit ClientSession(bool is_for_data = false) noexcept : is_for_data_(is_for_data) {}

  /// Whether `assign` may be called. A server remembers only the last requests of a session, so numbering
  /// stops before a pending call would be forgotten. Later calls then need a new session.
  bool can_assign(const CallTable& calls);
  /// Gives the call the next sequence number.
  void assign(PendingCall& call) noexcept;
  /// Whether some shards have yet to answer the requests of `open`.
  bool is_opening() const noexcept { return current_.replies_awaited != 0; }

  /// Replaces the current session. Returns the requests of `close`, followed by those that open `id`.
  Requests open(SessionId id, const CallTable& calls, SteadyTime now);
  /// Retires the current session, and returns requests that close the retired ones. A session with a pending
  /// call stays open, because the server must still be able to report that call's outcome.
  Requests close(const CallTable& calls, SteadyTime now);
  /// Records the result of a request for session `id`. With the last reply to `open`, returns whether the
  /// session could be opened.
  std::optional<Error> on_reply(SessionId id, const Error& error);
  /// The server has reported that session `id` has expired.
  void on_expired(SessionId id) noexcept {
    if (id == current_.id) current_.is_open = false;
  }
  /// Drops the current session without closing it, because its requests continue elsewhere.
  void forget() { current_ = {}; }

 private:
  struct Current {
    /// 0 if there is none.
    SessionId id = {};
    /// The sequence numbers in [next, end) may be assigned.
    std::uint64_t next = 1;
    std::uint64_t end = 1;
    /// All shards have opened it, and none has reported it expired. Implies `replies_awaited == 0`.
    bool is_open = false;
    /// The requests of `open` that have not ended. Each ends once, whatever the server sends.
    std::size_t replies_awaited = 0;
    /// The first error that prevents the session from opening.
    Error error = {};
  };

  std::span<const ShardId> shards() const noexcept;

  bool is_for_data_;
  Current current_;
  /// Earlier sessions that have not been closed. The current one is never among them.
  std::vector<SessionId> retired_;
};

}  // namespace peerq::remote
