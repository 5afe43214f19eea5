#pragma once
// Virtual time, which advances only when the scheduler or a test advances it.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "peerq/port/clock.hpp"

namespace peerq::testkit {

/// The monotonic and wall clocks in virtual time. **Thread** the simulation's thread only.
class SimClock final : public port::Clock {
 public:
  SteadyTime steady() const noexcept override { return now_; }
  WallTime wall() const noexcept override {
    return {wall_at_start_ms + now_.ns / 1'000'000 + wall_offset_.count()};
  }

  /// Advances both clocks to `time`. An earlier time is ignored.
  void advance_to(SteadyTime time) noexcept {
    if (time > now_) now_ = time;
  }
  /// Moves the wall clock forward or back. The monotonic clock is unaffected.
  void jump_wall(Milliseconds by) noexcept { wall_offset_ += by; }

 private:
  /// 2023-11-14 22:13:20 UTC.
  static constexpr std::int64_t wall_at_start_ms = 1'700'000'000'000;

  SteadyTime now_{1'000'000'000};
  Milliseconds wall_offset_{0};
};

/// The offset and drift of one machine's monotonic clock. By default it equals virtual time.
struct MachineTime {
  /// The clock's reading at virtual time 0.
  Milliseconds start{0};
  /// Drift in parts per million; negative for a slow clock.
  std::int64_t fast_ppm = 0;

  SteadyTime to_machine(SteadyTime time) const noexcept {
    if (time == SteadyTime::never()) return time;
    const std::int64_t rate = million + fast_ppm;
    return SteadyTime{time.ns / million * rate + time.ns % million * rate / million} + start;
  }
  /// Returns the virtual time at which the machine's clock first reads `time`. It rounds up, because a timer
  /// that fired early would be rearmed forever without time advancing.
  SteadyTime to_virtual(SteadyTime time) const noexcept {
    if (time == SteadyTime::never()) return time;
    const std::int64_t rate = million + fast_ppm;
    const std::int64_t since = std::max<std::int64_t>(0, time.ns - std::chrono::nanoseconds(start).count());
    return {since / rate * million + (since % rate * million + rate - 1) / rate};
  }

 private:
  static constexpr std::int64_t million = 1'000'000;
};

}  // namespace peerq::testkit

#include "peerq/base/header_end.ipp"
