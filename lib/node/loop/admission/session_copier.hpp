#pragma once
// Maintains a shard's copies of sessions (S18). The original of each session is in the data shard of the
// *root* (the main store), which decides how long the session lives. Two kinds of shard have only copies:
// - a spread shard;
// - a *home shard*: in a cluster, a peer's own unreplicated `interval` or `memory` shard.
// The copier opens a copy when the session's first request reaches the shard, and closes the copy after the
// root has closed the session.
//
// Closing a copy discards its stored replies. The copy must therefore never be opened again, or a retry would
// not be recognized and would be applied twice. The two kinds of shard ensure this in different ways:
// - A spread shard asks the root's leader before it opens a copy, and that leader confirms only a session
//   that has not ended. The local replica of the root is not enough, because the spread shard's leadership
//   can move to a peer whose replica is out of date.
// - A home shard must work without a majority, so it relies on the local replica of the root, both to open
//   and to close a copy. That is safe because the local replica never returns to an older state.
//
// If a home shard does not find a session in the local replica of the root, it waits a second and then
// refuses the request with `session_expired`. The session may in fact be alive, but a refusal cannot cause a
// request to be applied twice.

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "node/loop/admission/send_sequencer.hpp"

namespace peerq::node {

/// The copier has state only while this peer is the shard's active leader. **Thread** the shard's strand.
class SessionCopier {
 public:
  SessionCopier(ShardRunner& shard, SendSequencer& sequencer);

  /// Returns true if the request can proceed. Otherwise the copier refuses the request, or holds it and hands
  /// it back to the dispatcher once its session is open in this shard.
  bool admit(const RequestPointer& request);
  /// Ends the request with `cancelled`. The request must be waiting in this copier.
  void cancel(const RequestPointer& request);
  /// Returns whether a call that `close` must complete (`is_owed_at_close`) is waiting here.
  bool holds_owed_call() const;
  /// Ends the waiting requests whose deadline has passed. Returns how many it examined.
  std::size_t expire();
  /// Starts to load the shard's open sessions. Call it when this peer has become the shard's active leader.
  void resume();
  /// Forgets the open sessions, and hands the waiting requests back to the dispatcher. Call it when this peer
  /// is no longer the active leader, or when the node is closing.
  void reset();
  void note_ended(SessionId session) { open_.erase(session); }
  /// Closes the copies of the sessions that have ended at the root.
  void poll();
  SteadyTime next_deadline() const noexcept { return sweep_at_; }

 private:
  struct Use {
    PrincipalId principal;
    /// Whether the session has been seen in this peer's replica of the root. If it then disappears from that
    /// replica, it has ended.
    bool was_in_root = false;
    /// `kept_at` is when the root was last asked to keep the session alive. `refreshed_at` is when the
    /// session's idle timer in this shard was last restarted.
    SteadyTime kept_at;
    SteadyTime refreshed_at;
  };
  using Key = std::pair<SessionId, PrincipalId>;
  struct Waiting {
    /// The requests that wait for the session, oldest first.
    std::vector<RequestPointer> requests;
    /// The root's answer, once it has come.
    std::optional<Error> answer;
    /// Used only in a home shard. If the session has not appeared in the local replica of the root by this
    /// time, the waiting requests are refused with `session_expired`.
    SteadyTime known_by;
  };

  bool await_opening(Key key, const RequestPointer& request);
  bool open_if_known(SessionId session);
  void open(Key key, bool is_in_root);
  bool has_ended(SessionId session, const Use& use) const;
  void poll_waiting();
  void keep_at_root(Key key);
  void answered(Key key, const Error& error);
  void release_answered();
  void release(const RequestPointer& request, const Error& answer);
  void stop_waiting(Request& request);
  void sweep();

  ShardRunner& shard_;
  Context& context_;
  SendSequencer& sequencer_;
  const bool asks_leader_;
  /// The total size of the waiting requests' payloads.
  Gauge waiting_bytes_;
  /// The sessions that are open, or will be when the proposed entries are applied.
  std::map<SessionId, Use> open_;
  /// `waiting_` has the requests that wait for the root's answer, by session. `waiting_order_` lists those
  /// sessions in the order in which they began to wait, and a spread shard releases them in that order. The
  /// order matters because a client with many pending sends switches to a new session, whose sends must not
  /// overtake those of the old session (S61).
  std::map<Key, Waiting> waiting_;
  std::deque<Key> waiting_order_;
  /// The root's sessions at the last *sweep*, which compares all open copies with the root's sessions.
  SharedMap<SessionId, SessionInfo> swept_;
  SteadyTime swept_at_;
  SteadyTime sweep_at_ = SteadyTime::never();
  /// The number of calls of `reset`. If the root answers a request that was sent before the last `reset`, the
  /// answer is ignored. Another peer may have led this shard in between and closed the session's copy, which
  /// the old answer would reopen.
  std::uint64_t resets_ = 0;
};

}  // namespace peerq::node
