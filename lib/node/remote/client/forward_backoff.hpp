#pragma once
// The retry policy of a peer that forwards calls, for when their target is not the active leader.
//
// After a refused send, the forwarder holds its calls, starts over, and resends everything in order. For a
// spread shard it does so after any refusal, at the next replica if it knows no leader. With
// `feature_restart_forwarding`, starting over needs no new connection:
// 1. The forwarder waits until its calls in flight are answered. After 250 ms it closes the connection
//    instead.
// 2. It keeps the connection for 30 s (`SpareLinks`), as it does an idle one when the leader changes.
// 3. To use it again, it sends a `CancelCall` with the number 0, which makes the server forget its refusals,
//    and a ping. The calls follow the pong. Without a pong in 1 s it dials again.

#include <algorithm>
#include <cstdint>
#include <map>
#include <random>
#include <set>
#include <vector>

#include "remote/client/call_table.hpp"

namespace peerq::remote {

/// Pauses a shard after one of its calls was rejected, and holds back its calls meanwhile. The pause is
/// random, and grows while the rejections continue.
/// **Thread** one at a time.
class ForwardBackoff {
 public:
  /// With `leaves_follower`, any refusal makes the client start over, so that another address is tried.
  explicit ForwardBackoff(bool leaves_follower = false, std::uint64_t seed = 1) noexcept
      : leaves_follower_(leaves_follower), random_(static_cast<std::minstd_rand::result_type>(seed)) {}

  /// Takes the result of a forwarded call. Returns whether the call is to be resent; it is then marked as
  /// unsent, and its shard is paused. A call that may have taken effect is treated as after a disconnect.
  bool should_retry(PendingCall& call, errc code, SteadyTime now);
  /// Holds the call back if its shard is paused or still has deferred calls, which it must not overtake
  /// (S61). Returns whether it did.
  bool defer(const PendingCall& call, SteadyTime now);
  /// Returns the numbers of all deferred calls once the first pause has ended.
  std::vector<std::uint64_t> take_deferred(SteadyTime now);

  /// When the client must start over and resend all calls in order; until then it sends none. After rejecting
  /// a send, the server accepts no more sends on the connection (`node::ForwardingConnection`).
  SteadyTime restart_at() const noexcept { return restart_at_; }
  /// Puts the restart off a little, for answers that are still missing. Returns false if it has waited too
  /// long for them.
  bool postpone_restart(SteadyTime now) noexcept;
  SteadyTime next_deadline() const noexcept { return std::min(resume_at_, restart_at_); }

  /// Forgets the deferred calls, which the owner requeues itself. Shards stay paused.
  void on_disconnect() noexcept;
  /// Ends all pauses, because the leader has changed.
  void unpause() noexcept;

 private:
  struct Pause {
    SteadyTime until;
    /// The upper bound of its length.
    Milliseconds longest{};
  };

  void pause(ShardId shard, SteadyTime now);

  bool leaves_follower_;
  std::minstd_rand random_;
  /// The last pause of each shard that has had one.
  std::map<ShardId, Pause> pauses_;
  std::vector<std::uint64_t> deferred_;
  /// The shards of these calls.
  std::set<ShardId> deferred_shards_;
  /// The earliest end of a pause that a deferred call waits for.
  SteadyTime resume_at_ = SteadyTime::never();
  SteadyTime restart_at_ = SteadyTime::never();
  /// When the refusal came that asks for the restart.
  SteadyTime refused_at_;
};

}  // namespace peerq::remote
