#pragma once
// Decides when an accepted connection is dead, and when the server must show that it is not.

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>

#include "peerq/base/time.hpp"

namespace peerq::remote {

/// **Thread** `on_frame` from any thread; the other methods from one at a time.
class IdleMonitor {
 public:
  explicit IdleMonitor(SteadyTime now) noexcept : frame_at_(now) {}

  void on_frame(SteadyTime now) noexcept { frame_at_.store(now, std::memory_order_relaxed); }

  /// Takes the connection's byte counters. The remote side is active if it sends or reads bytes, or if the
  /// server has stopped reading because of its own load (`is_throttled`).
  void sample(SteadyTime now, std::uint64_t received_bytes, std::size_t unsent_bytes,
              bool is_throttled) noexcept {
    if (received_bytes != received_bytes_ || unsent_bytes < unsent_bytes_ || is_throttled) active_at_ = now;
    received_bytes_ = received_bytes;
    unsent_bytes_ = unsent_bytes;
  }

  /// Whether there has been no sign of life for a minute. Clients ping far more often.
  bool is_silent(SteadyTime now) const noexcept {
    return std::max(frame_at_.load(std::memory_order_relaxed), active_at_) + std::chrono::seconds(60) <= now;
  }

  /// Returns true, at most once per `interval`, if the sample at `now` showed activity but no frame has been
  /// read for that long. The remote side's own pings are then stuck, so it needs one from the server.
  bool take_ping(SteadyTime now, std::chrono::nanoseconds interval) noexcept {
    const SteadyTime last = std::max(frame_at_.load(std::memory_order_relaxed), pinged_at_);
    if (active_at_ != now || last + interval > now) return false;
    pinged_at_ = now;
    return true;
  }

 private:
  /// When the last complete frame arrived.
  std::atomic<SteadyTime> frame_at_;
  /// The counters of the last sample, and the time of the last one that showed activity.
  std::uint64_t received_bytes_ = 0;
  std::size_t unsent_bytes_ = 0;
  SteadyTime active_at_;
  SteadyTime pinged_at_;
};

}  // namespace peerq::remote
