#pragma once
// The server's clock as a client may use it.

#include <algorithm>

#include "peerq/base/time.hpp"

namespace peerq::remote {

/// Turns the server's monotonic time into this process's, never into a later one than the true one: a lease
/// is never taken for longer than it is (S65).
///
/// The server read its clock after the question had left here. So what happened there at T happened here no
/// earlier than T - (its answer) + (when the question left). Of several answers the quickest one is nearest;
/// old ones are forgotten, because the two clocks drift apart.
/// **Thread** one.
class ServerTime {
 public:
  void add_sample(SteadyTime asked, SteadyTime answered, SteadyTime server) noexcept {
    const std::chrono::nanoseconds offset = asked - server;
    const std::chrono::nanoseconds aged = offset_max_ + (answered - sampled_at_) / drift_divisor;
    offset_max_ = has_sample_ ? std::min(answered - server, aged) : answered - server;
    sampled_at_ = answered;
    if (!has_sample_ || answered - window_start_ > window) {
      previous_offset_ = has_sample_ ? offset_ : offset;
      offset_ = offset;
      window_start_ = answered;
      has_sample_ = true;
    }
    offset_ = std::max(offset_, offset);
  }

  /// No time stays none.
  SteadyTime to_local(SteadyTime server) const noexcept {
    return server == SteadyTime() ? server : server + std::max(previous_offset_, offset_);
  }

  /// The reverse of `here`, and likewise never later than the true time: the server read its clock before its
  /// answer arrived. No time stays none.
  SteadyTime to_server(SteadyTime local) const noexcept {
    return local == SteadyTime() ? local : SteadyTime{local.ns - offset_max_.count()};
  }

 private:
  /// The clocks are assumed to drift apart by at most one part in this many.
  static constexpr int drift_divisor = 100;
  static constexpr std::chrono::nanoseconds window = std::chrono::minutes(1);

  bool has_sample_ = false;
  SteadyTime window_start_;
  std::chrono::nanoseconds offset_{0};
  std::chrono::nanoseconds previous_offset_{0};
  /// An upper bound of the local time minus the server's, as of `heard_at_`.
  std::chrono::nanoseconds offset_max_{0};
  SteadyTime sampled_at_;
};

}  // namespace peerq::remote
