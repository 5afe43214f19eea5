#pragma once
// Decides when an accepted connection is dead, and when the server must send a ping so that the remote side
// knows that the server is alive.

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>

#include "peerq/base/limits.hpp"
#include "peerq/base/time.hpp"
#include "remote/progress_monitor.hpp"

namespace peerq::remote {

/// **Thread** `on_frame`, `grant` and `has_granted` from any thread; the other methods from one at a time.
class IdleMonitor {
 public:
  explicit IdleMonitor(SteadyTime now) noexcept : frame_at_(now) {}

  void on_frame(SteadyTime now) noexcept { frame_at_.store(now, std::memory_order_relaxed); }

  /// Grants the client the ping interval that it wants, up to the server's limit. Returns the granted
  /// interval.
  Milliseconds grant(Milliseconds wanted) noexcept {
    const Milliseconds granted = std::min(wanted, limits::keep_alive_granted_max);
    keep_alive_ = granted;
    return granted;
  }
  bool has_granted() const noexcept { return keep_alive_.load() != Milliseconds(0); }

  /// Records a sample of the connection's counters. The remote side counts as active if it has sent or read
  /// bytes since the last sample, or if the server has stopped reading because of its own load
  /// (`is_throttled`).
  void sample(SteadyTime now, const LinkSample& next, bool is_throttled) noexcept {
    if (next.input != last_.input || next.unsent_bytes < last_.unsent_bytes || is_throttled) active_at_ = now;
    const bool had_backlog = last_.network && last_.network->pending_bytes != 0;
    if (had_backlog && next.network && next.network->acknowledged_bytes > last_.network->acknowledged_bytes)
      acknowledged_at_ = now;
    last_ = next;
  }

  std::chrono::nanoseconds round_trip() const noexcept {
    return last_.network.value_or(port::ConnectionProgress()).round_trip;
  }
  /// Returns how long the remote side may be silent: its ping interval, plus a grace period that grows on a
  /// slow link. The interval is 30 s unless a longer one was granted.
  std::chrono::nanoseconds silence_max() const noexcept {
    constexpr Milliseconds half_minute{30'000};
    return std::max(keep_alive_.load(), half_minute) + os::give_up_time(half_minute, round_trip());
  }
  bool is_silent(SteadyTime now) const noexcept {
    const SteadyTime frame_at = frame_at_.load(std::memory_order_relaxed);
    return std::max({frame_at, active_at_, acknowledged_at_}) + silence_max() <= now;
  }

  /// Returns whether the server should send a ping now, which happens at most once per `interval`. A ping is
  /// due if the sample at `now` showed activity, but no complete frame has been read for `interval`, as
  /// during the upload of a large frame. The remote side's pings are then stuck behind other data, so the
  /// server cannot answer them. It sends a ping of its own instead, to show that it is alive.
  bool take_ping(SteadyTime now, std::chrono::nanoseconds interval) noexcept {
    const SteadyTime last = std::max(frame_at_.load(std::memory_order_relaxed), pinged_at_);
    if (active_at_ != now || last + interval > now) return false;
    pinged_at_ = now;
    return true;
  }

 private:
  /// When the last complete frame arrived.
  std::atomic<SteadyTime> frame_at_;
  std::atomic<Milliseconds> keep_alive_{Milliseconds(0)};
  LinkSample last_;
  /// The time of the last sample that showed activity.
  SteadyTime active_at_;
  /// When the remote side last acknowledged bytes (in TCP) while the server had a backlog to send. This shows
  /// that the remote side is alive, but does not count as activity for `take_ping`. Otherwise the
  /// acknowledgement of each ping would cause the next ping.
  SteadyTime acknowledged_at_;
  SteadyTime pinged_at_;
};

}  // namespace peerq::remote
