#pragma once
// Converts between the server's monotonic clock and the local one.

#include <algorithm>

#include "peerq/base/time.hpp"

namespace peerq::remote {

/// Estimates the offset between the two clocks. A converted time is never later than the true time, so the
/// client never overestimates how long a lease lasts (S65).
///
/// Each sample comes from a request that left at local time `asked`, and whose answer holds the clock reading
/// `server`. The server read its clock after the request had left. An event at server time T therefore
/// happened at local time `T - server + asked` or later. The fastest exchange gives the tightest bound. Old
/// samples are discarded, because the clocks drift apart.
///
/// A call's deadline works only if the server's monotonic clock keeps running while the server is frozen.
/// That is true for a stopped process, but not for every paused virtual machine.
///
/// **Thread** one at a time.
class ServerTime {
 public:
  /// Records that the server is on this machine. The clocks then cannot drift apart, however old the last
  /// sample is.
  void assume_same_clock() noexcept { is_same_clock_ = true; }

  /// Records an exchange: a request left at `asked`, and its answer arrived at `answered` with the server's
  /// clock reading `server`.
  void add_sample(SteadyTime asked, SteadyTime answered, SteadyTime server) noexcept {
    const std::chrono::nanoseconds offset = asked - server;
    const std::chrono::nanoseconds aged = offset_max_ + (answered - sampled_at_) / drift_divisor;
    offset_max_ = has_sample_ ? std::min(answered - server, aged) : answered - server;
    sampled_at_ = answered;
    if (!has_sample_ || answered - window_start_ > window) {
      previous_offset_ = has_sample_ && answered - window_start_ <= 3 * window ? offset_ : offset;
      offset_ = offset;
      window_start_ = answered;
      has_sample_ = true;
    }
    offset_ = std::max(offset_, offset);
  }

  /// Converts a time on the server's clock to the local clock. The zero time means "unset", and is returned
  /// unchanged.
  SteadyTime to_local(SteadyTime server) const noexcept {
    if (server == SteadyTime()) return server;
    const SteadyTime local = server + std::max(previous_offset_, offset_);
    if (is_same_clock_) return local;
    // An idle client may not have pinged for a long time, so allow for drift since the last sample.
    const SteadyTime stale_at = sampled_at_ + window;
    return local <= stale_at ? local : local + (stale_at - local) / idle_drift_divisor;
  }

  /// Converts a local time to the server's clock. This result, too, is never later than the true time,
  /// because the server read its clock before its answer arrived. The zero time is returned unchanged.
  SteadyTime to_server(SteadyTime local) const noexcept {
    return local == SteadyTime() ? local : SteadyTime{local.ns - offset_max_.count()};
  }

 private:
  /// The clocks are assumed to drift apart by at most one part in this many.
  static constexpr int drift_divisor = 100;
  /// The drift that is assumed over many minutes, where `drift_divisor` would shorten a lease by seconds. NTP
  /// adjusts a clock's rate by at most half of this drift.
  static constexpr int idle_drift_divisor = 1000;
  static constexpr std::chrono::nanoseconds window = std::chrono::minutes(1);

  bool has_sample_ = false;
  bool is_same_clock_ = false;
  /// `offset_` and `previous_offset_` are lower bounds of the local time minus the server's time. `offset_`
  /// is the best bound from the window that began at `window_start_`, and `previous_offset_` is the best
  /// bound from the window before.
  SteadyTime window_start_;
  std::chrono::nanoseconds offset_{0};
  std::chrono::nanoseconds previous_offset_{0};
  /// An upper bound of the local time minus the server's time, as of `sampled_at_`.
  std::chrono::nanoseconds offset_max_{0};
  SteadyTime sampled_at_;
};

}  // namespace peerq::remote
