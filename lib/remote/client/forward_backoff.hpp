#pragma once
// The retry policy of a peer that forwards calls, for when their target is not the active leader.

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "remote/client/call_table.hpp"

namespace peerq::remote {

/// Pauses a shard briefly after one of its calls was rejected, and holds back its calls meanwhile.
/// **Thread** one at a time.
class ForwardBackoff {
 public:
  /// With `leaves_follower`, any refusal ends the connection, so that another address is tried.
  explicit ForwardBackoff(bool leaves_follower = false) noexcept : leaves_follower_(leaves_follower) {}

  /// Takes the result of a forwarded call. Returns whether the call is to be resent; it is then marked as
  /// unsent, and its shard is paused. A call that may have taken effect is treated as after a disconnect.
  bool should_retry(PendingCall& call, errc code, SteadyTime now);
  /// Holds the call back if its shard is paused or still has deferred calls, which it must not overtake
  /// (S61). Returns whether it did.
  bool defer(const PendingCall& call, SteadyTime now);
  /// Returns the numbers of all deferred calls once the first pause has ended.
  std::vector<std::uint64_t> take_deferred(SteadyTime now);

  /// When the connection must be replaced. After rejecting a send, the server accepts no more sends on it
  /// (`node::ForwardingConnection`).
  SteadyTime reconnect_at() const noexcept { return reconnect_at_; }
  SteadyTime next_deadline() const noexcept { return std::min(resume_at_, reconnect_at_); }

  /// Forgets the deferred calls, which the owner requeues itself. Shards stay paused.
  void on_disconnect() noexcept;
  void unpause() noexcept { paused_until_.clear(); }

 private:
  bool leaves_follower_;
  /// The end of the last pause of each shard that has had one.
  std::map<ShardId, SteadyTime> paused_until_;
  std::vector<std::uint64_t> deferred_;
  /// The shards of these calls.
  std::set<ShardId> deferred_shards_;
  /// The earliest end of a pause that a deferred call waits for.
  SteadyTime resume_at_ = SteadyTime::never();
  SteadyTime reconnect_at_ = SteadyTime::never();
};

}  // namespace peerq::remote
