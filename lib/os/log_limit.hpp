#pragma once
// Limits the log lines that clients can cause.

#include <chrono>
#include <cstdint>
#include <utility>

namespace peerq::os {

/// Admits `lines_max` lines in an interval, which starts with its first line, and counts the rest. Times are
/// measured from the epoch of any steady clock. **Thread** one at a time.
class LogLimit {
 public:
  LogLimit(std::uint32_t lines_max, std::chrono::nanoseconds interval) noexcept
      : lines_max_(lines_max), interval_(interval) {}

  /// Returns whether a line may be written. It does not end the interval.
  bool admit(std::chrono::nanoseconds now) noexcept {
    if (written_ == lines_max_) {
      ++suppressed_;
      return false;
    }
    if (written_ == 0) interval_end_ = now + interval_;
    ++written_;
    return true;
  }

  /// If the interval is over, ends it and returns how many lines it suppressed. Otherwise returns 0.
  std::uint64_t end_interval_if_due(std::chrono::nanoseconds now) noexcept {
    if (now < interval_end_) return 0;
    written_ = 0;
    return std::exchange(suppressed_, 0);
  }

 private:
  const std::uint32_t lines_max_;
  const std::chrono::nanoseconds interval_;
  std::chrono::nanoseconds interval_end_{0};
  std::uint32_t written_ = 0;
  std::uint64_t suppressed_ = 0;
};

}  // namespace peerq::os
