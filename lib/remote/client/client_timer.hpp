#pragma once
// The one timer that all components of a client share.

#include <functional>
#include <utility>

#include "peerq/base/time.hpp"

namespace peerq::remote {

/// Keeps the client's timer set to the earliest requested time. Later times are not remembered, so when the
/// timer fires, the owner must ask every component for its next deadline. **Thread** one at a time.
class ClientTimer {
 public:
  explicit ClientTimer(std::function<void(SteadyTime)> arm) : arm_(std::move(arm)) {}

  void fire_by(SteadyTime at) {
    if (at >= armed_at_ || is_stopped_) return;
    armed_at_ = at;
    arm_(at);
  }
  void fired() noexcept { armed_at_ = SteadyTime::never(); }
  /// Makes all further calls of `fire_by` do nothing.
  void stop() noexcept { is_stopped_ = true; }

 private:
  const std::function<void(SteadyTime)> arm_;
  SteadyTime armed_at_ = SteadyTime::never();
  bool is_stopped_ = false;
};

}  // namespace peerq::remote
