#pragma once
// Schedules a shard's heartbeats. They fall on multiples of their interval, so the heartbeats of all shards
// are due at the same instant.

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "peerq/base/time.hpp"

namespace peerq::node {

class HeartbeatTimer {
 public:
  /// Schedules six heartbeats per election timeout, but at least two a second, because followers learn the
  /// commit index from heartbeats.
  explicit HeartbeatTimer(Milliseconds election_timeout) noexcept
      : normal_(std::min(election_timeout / 6, Milliseconds(500))) {}

  std::chrono::nanoseconds interval() const noexcept { return interval_; }
  SteadyTime next_at() const noexcept { return next_at_; }
  /// Makes the interval `factor` times its normal length. If `factor` is 1, a heartbeat is due at once.
  void slow_down(SteadyTime now, unsigned factor) noexcept {
    interval_ = normal_ * factor;
    next_at_ = {};
    if (factor > 1) take_due(now);
  }
  /// Returns whether a heartbeat is due. If so, schedules the next heartbeat for a time after `now`.
  bool take_due(SteadyTime now) noexcept {
    if (now < next_at_) return false;
    next_at_ = SteadyTime{(now.ns / interval_.count() + 1) * interval_.count()};
    return true;
  }

 private:
  std::chrono::nanoseconds normal_;
  std::chrono::nanoseconds interval_ = normal_;
  SteadyTime next_at_;
};

}  // namespace peerq::node
