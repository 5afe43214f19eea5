#pragma once
// The sessions (S18) of a spread shard or a home. The root's data shard decides how long a session lives.
// Such a shard opens a copy with the session's first request there, and closes it after the root has.
//
// A session that was closed here must never be opened again, or a retry would be applied twice. The leader of
// a spread shard changes, and its peer's copy of the root may be old, so it asks the root's leader first.
// That can confirm only a session that has not ended. A home must work without a majority, and trusts its own
// peer's copy of the root in both decisions, which only moves forward.
//
// If a home's copy of the root lacks a session, it waits a second and then reports the session as ended,
// which is always safe.

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "loop/admission/send_sequencer.hpp"

namespace peerq::node {

/// Only the shard's leader has a state. **Thread** the shard's strand.
class SessionCopier {
 public:
  SessionCopier(ShardRunner& shard, SendSequencer& sequencer);

  /// Whether the request can go on. Otherwise it is handed back to the dispatcher once its session is open
  /// here.
  bool admit(const RequestPointer& request);
  /// The request must be waiting here.
  void cancel(const RequestPointer& request);
  /// See `is_owed_at_close`.
  bool holds_owed_call() const;
  /// Ends the waiting requests whose deadline has passed. Returns how many it examined.
  std::size_t expire();
  /// This peer has begun to serve the shard.
  void resume();
  /// It no longer does, or the node is closing: hands back the waiting requests.
  void reset();
  void note_ended(SessionId session) { open_.erase(session); }
  /// Closes the sessions that have ended at the root.
  void poll();
  SteadyTime next_deadline() const noexcept { return sweep_at_; }

 private:
  struct Use {
    PrincipalId principal;
    /// This peer's copy of the root has had it. If the copy lacks it now, it has ended.
    bool was_in_root = false;
    /// When the root was last asked to keep it, and when this shard's own timer was last restarted.
    SteadyTime kept_at;
    SteadyTime refreshed_at;
  };
  using Key = std::pair<SessionId, PrincipalId>;
  struct Waiting {
    /// Oldest first.
    std::vector<RequestPointer> requests;
    /// The root's answer, once it has come.
    std::optional<Error> answer;
    /// At a home: when the session counts as ended if this peer has not learned of it.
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
  /// The payloads of the waiting requests.
  Gauge waiting_bytes_;
  /// The sessions that are open, or will be when the proposed entries are applied.
  std::map<SessionId, Use> open_;
  /// The requests that wait for the root's answer, and their sessions in the order in which they began to
  /// wait. A spread shard releases them in that order, because a client with many pending sends goes on in a
  /// new session (S61).
  std::map<Key, Waiting> waiting_;
  std::deque<Key> waiting_order_;
  /// The root's sessions at the last sweep.
  SharedMap<SessionId, SessionInfo> swept_;
  SteadyTime swept_at_;
  SteadyTime sweep_at_ = SteadyTime::never();
  /// Answers from before the last `reset` prove nothing: another leader may have closed the session since.
  std::uint64_t resets_ = 0;
};

}  // namespace peerq::node
