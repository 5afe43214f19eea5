#pragma once
// Decides how a forwarding peer retries calls that were refused because the server is not the active leader.
//
// Once a server has refused a send, it refuses all later sends on that connection, so that none overtakes the
// refused send. The forwarding peer must therefore start over, which the code calls a *restart*: it holds its
// calls back, gets a fresh connection, and resends all calls in order. If the peer forwards to a spread shard
// (`ClientConfig::spread_shard`), it restarts after any refused call, not only a send. If it does not know
// that shard's leader, the restart tries the shard's next replica.
//
// A restart can reuse the old connection:
// 1. The peer waits until its calls in flight are answered. If that takes more than 250 ms, it closes the
//    connection instead.
// 2. The peer stops using the connection, but keeps it open for 30 s (`SpareLinks`). (It does the same with
//    an idle connection when the leader changes.)
// 3. When the peer next needs that server, it sends a `CancelCall` with the reserved number
//    `restart_forwarding`, which makes the server forget its refusals. The peer then sends a ping, and
//    resends the calls after the pong. If no pong arrives within 1 s, the peer dials a new connection.

#include <algorithm>
#include <cstdint>
#include <map>
#include <random>
#include <set>
#include <vector>

#include "remote/client/call_table.hpp"

namespace peerq::remote {

/// After the server has refused a call, holds back the client's calls to the same shard for a while. That
/// shard is then said to be *paused*. The pause has a random length, and grows while the refusals continue.
/// **Thread** one at a time.
class ForwardBackoff {
 public:
  /// If `leaves_follower` is set, the refusal of any call except a session request causes a restart, so that
  /// the client tries another address. Otherwise only a refused send causes a restart.
  explicit ForwardBackoff(bool leaves_follower = false, std::uint64_t seed = 1) noexcept
      : leaves_follower_(leaves_follower), random_(static_cast<std::minstd_rand::result_type>(seed)) {}

  /// Handles the error of a forwarded call, and returns whether the call is to be resent. If so, the call is
  /// marked as unsent, and its shard is paused. A call that may have taken effect is resent only if that is
  /// safe (`PendingCall::may_resend`), as after a disconnect.
  bool should_retry(PendingCall& call, errc code, SteadyTime now);
  /// Defers the call if its shard is paused, or if the shard still has deferred calls, which this call must
  /// not overtake (S61). Returns whether the call was deferred.
  bool defer(const PendingCall& call, SteadyTime now);
  /// Once the earliest pause has ended, removes and returns the numbers of all deferred calls. Before that,
  /// returns an empty list.
  std::vector<std::uint64_t> take_deferred(SteadyTime now);

  /// Returns when the client must start over and resend all calls in order, or `never` if no restart is
  /// pending. While a restart is pending, the client sends no calls. The restart is needed because a server
  /// that has refused a send accepts no more sends on that connection (`node::ForwardingConnection`).
  SteadyTime restart_at() const noexcept { return restart_at_; }
  /// Postpones the restart briefly, so that the calls in flight can be answered first. Returns false, and
  /// postpones nothing, if the client has already waited too long for those answers.
  bool postpone_restart(SteadyTime now) noexcept;
  SteadyTime next_deadline() const noexcept { return std::min(resume_at_, restart_at_); }

  /// Forgets the deferred calls, because the owner requeues all calls after a disconnect. Shards stay paused.
  void on_disconnect() noexcept;
  /// Ends all pauses, because the leader has changed.
  void unpause() noexcept;

 private:
  struct Pause {
    SteadyTime until;
    /// The upper bound from which the pause's random length was drawn.
    Milliseconds longest{};
  };

  void pause(ShardId shard, SteadyTime now);

  bool leaves_follower_;
  std::minstd_rand random_;
  /// The last pause of each shard that has had one.
  std::map<ShardId, Pause> pauses_;
  std::vector<std::uint64_t> deferred_;
  /// The shards of the calls in `deferred_`.
  std::set<ShardId> deferred_shards_;
  /// The earliest end of a pause that a deferred call waits for.
  SteadyTime resume_at_ = SteadyTime::never();
  SteadyTime restart_at_ = SteadyTime::never();
  /// The time of the refusal that caused the pending restart.
  SteadyTime refused_at_;
};

}  // namespace peerq::remote
