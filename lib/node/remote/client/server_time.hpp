#pragma once
// Converts between the server's monotonic clock and the local one.

#include <algorithm>

#include "peerq/base/time.hpp"

namespace peerq::remote {

/// A converted time is never later than the true one, so a lease is never overestimated (S65).
///
/// The server read its clock after the request had left. An event at server time T therefore happened at
/// local time T - (the server's reading) + (the time of the request), or later. The fastest exchange gives
/// the best bound. Old samples are discarded, because the clocks drift apart.
///
/// A call's deadline relies on the server's monotonic clock running on while the server is frozen. That holds
/// for a stopped process, but not for every paused virtual machine.
///
/// **Thread** one at a time.
class ServerTime {
 public:
  /// The server is on this machine, so the clocks do not drift apart, however old the last sample is.
  void assume_same_clock() noexcept { is_same_clock_ = true; }

  /// A request left at `asked`, and its answer arrived at `answered` with the clock reading `server`.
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

  /// The zero time, which means "unset", is not converted.
  SteadyTime to_local(SteadyTime server) const noexcept {
    if (server == SteadyTime()) return server;
    const SteadyTime local = server + std::max(previous_offset_, offset_);
    if (is_same_clock_) return local;
    // An idle client may not have pinged for a long time.
    const SteadyTime stale_at = sampled_at_ + window;
    return local <= stale_at ? local : local + (stale_at - local) / idle_drift_divisor;
  }

  /// The inverse of `to_local`, and likewise never later than the true time, because the server read its
  /// clock before its answer arrived. The zero time is not converted.
  SteadyTime to_server(SteadyTime local) const noexcept {
    return local == SteadyTime() ? local : SteadyTime{local.ns - offset_max_.count()};
  }

 private:
  /// The clocks are assumed to drift apart by at most one part in this many.
  static constexpr int drift_divisor = 100;
  /// The same over many minutes, where that bound would cost a lease seconds. NTP slews by half of this.
  static constexpr int idle_drift_divisor = 1000;
  static constexpr std::chrono::nanoseconds window = std::chrono::minutes(1);

  bool has_sample_ = false;
  bool is_same_clock_ = false;
  /// Lower bounds of the local time minus the server's: the best of the current and of the previous window.
  SteadyTime window_start_;
  std::chrono::nanoseconds offset_{0};
  std::chrono::nanoseconds previous_offset_{0};
  /// An upper bound of the local time minus the server's, as of `sampled_at_`.
  std::chrono::nanoseconds offset_max_{0};
  SteadyTime sampled_at_;
};

}  // namespace peerq::remote
