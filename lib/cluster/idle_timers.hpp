#pragma once
// Slows the timers of a spread shard that has no requests (docs/internals/sharding.md, idle shards). They are
// never stopped, so a group that has lost its leader always recovers by itself.

#include <algorithm>
#include <chrono>

#include "cluster/heartbeat_timer.hpp"
#include "shard/replica.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class IdleTimers {
 public:
  IdleTimers(Context& context, Replica& replica, HeartbeatTimer& heartbeat) noexcept
      : context_(context),
        replica_(replica),
        heartbeat_(heartbeat),
        election_timeout_(context.election_timeout) {}

  /// Something has happened that needs the normal timers.
  void wake() {
    active_at_ = context_.now;
    set_idle(false);
  }
  /// Whether nothing has woken the shard for a while.
  bool may_idle() const noexcept { return context_.is_spread() && context_.now - active_at_ >= quiet_time; }

  void set_idle(bool is_idle) {
    if (std::exchange(replica_.raft.is_idle, is_idle) == is_idle) return;
    const auto factor =
        is_idle ? std::max(static_cast<unsigned>(idle_election_timeout / election_timeout_), 1U) : 1U;
    context_.election_timeout = election_timeout_ * factor;
    replica_.group->slow_down(context_.now, factor);
    heartbeat_.slow_down(context_.now, factor);
    // A follower that a request has woken may have been elected long before this peer would notice.
    replica_.raft.read_barrier = next(replica_.group->last());
  }

 private:
  static constexpr auto quiet_time = std::chrono::seconds(3);
  static constexpr Milliseconds idle_election_timeout{6'000};

  Context& context_;
  Replica& replica_;
  HeartbeatTimer& heartbeat_;
  const Milliseconds election_timeout_;
  SteadyTime active_at_;
};

}  // namespace peerq::node
