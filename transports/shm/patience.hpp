#pragma once
// Whether a thread that has nothing to do looks again for a moment instead of going to sleep: waking it costs
// both sides some microseconds, but unsuccessful polling takes a processor from other work.

#include <algorithm>
#include <chrono>

namespace peerq::shm {

/// **Thread** one.
class Patience {
 public:
  using Clock = std::chrono::steady_clock;

  /// `spinning` is off where only one processor would run both sides.
  explicit Patience(bool spinning) noexcept : spinning_(spinning) {}

  /// Nothing was found. **Returns** whether to look again at once.
  bool look_again(Clock::time_point now) noexcept {
    if (!is_waiting_) {
      is_waiting_ = true;
      since_ = now;
    }
    return spinning_ && credit_ > 0 && now - since_ < limit;
  }

  /// Something was found, asleep or not. Short waits speak for looking, long ones against it.
  void found(Clock::time_point now) noexcept {
    if (!is_waiting_) return;
    is_waiting_ = false;
    credit_ = now - since_ < limit ? std::min(credit_ + 1, credit_max) : std::max(credit_ - 1, 0);
  }

 private:
  static constexpr auto limit = std::chrono::microseconds(50);
  static constexpr int credit_max = 4;

  bool spinning_;
  bool is_waiting_ = false;
  Clock::time_point since_{};
  int credit_ = 0;
};

}  // namespace peerq::shm
