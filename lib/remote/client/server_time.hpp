#pragma once
// Converts between the server's monotonic clock and the local one.

#include <algorithm>

#include "peerq/base/time.hpp"

namespace peerq::remote {

/// Estimates the offset between the two clocks. A converted time is never later than the true time, so the
/// client never overestimates how long a lease lasts (S65).
///
/// Each sample comes from one exchange with the server. Suppose that a ping leaves at the local time 100, and
/// the pong says that the server's clock reads 5000. The server read its clock after the ping had left, so
/// the server's time 5000 is the local time 100 or later. A lease that ends at the server's time 5030 thus
/// lasts at least until the local time 130. This class uses the tightest such bound, which comes from the
/// fastest exchange. It discards old samples, because the clocks drift apart.
///
/// The conversion assumes that the server's monotonic clock keeps running while the server is frozen. That is
/// true for a stopped process, but not for every paused virtual machine. If the clock does stop, the server
/// may execute a call after the call's deadline.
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

  /// Converts a local time to the server's clock. The result is never later than the true time, because this
  /// direction assumes that the server read its clock as late as possible: at the moment when its answer
  /// reached the client. The zero time is returned unchanged.
  SteadyTime to_server(SteadyTime local) const noexcept {
    return local == SteadyTime() ? local : SteadyTime{local.ns - offset_max_.count()};
  }

 private:
  /// The clocks are assumed to drift apart by at most one part in this many.
  static constexpr int drift_divisor = 100;
  /// When the last sample is older than `window`, `to_local` assumes a drift of one part in this many. It
  /// does not use `drift_divisor`, because over many minutes, a drift of 1 % would shorten a lease by
  /// seconds. The smaller drift is safe, because NTP changes a clock's rate by at most one part in 2,000.
  static constexpr int idle_drift_divisor = 1000;
  static constexpr std::chrono::nanoseconds window = std::chrono::minutes(1);

  bool has_sample_ = false;
  bool is_same_clock_ = false;
  /// `offset_` and `previous_offset_` are lower bounds of the local time minus the server's time. Samples are
  /// grouped into periods of length `window`, so that old samples can be discarded. `offset_` is the best
  /// bound from the period that began at `window_start_`, and `previous_offset_` is the best from the period
  /// before.
  SteadyTime window_start_;
  std::chrono::nanoseconds offset_{0};
  std::chrono::nanoseconds previous_offset_{0};
  /// An upper bound of the local time minus the server's time, as of `sampled_at_`.
  std::chrono::nanoseconds offset_max_{0};
  SteadyTime sampled_at_;
};

}  // namespace peerq::remote
