#pragma once
// Decides which jobs run alone in their worker (S71).
//
// A crash ends the attempts of all running jobs, again and again if one of them causes it. So a last attempt
// that may follow a crash runs alone, and so does a message that `is_crash_suspect`.
//
// While other jobs run, such a *lone* message is safer in its queue, where an idle worker can take it. But if
// every worker released it and then waited for its running jobs, all would stand still. So a worker rests
// only briefly after a release, and after a few releases one worker keeps the message.

#include <chrono>
#include <span>

#include "consumer/dispatch_order.hpp"
#include "consumer/receive_window.hpp"

namespace peerq::detail {

/// **Thread** one at a time: guarded by its driver's mutex.
class Isolation {
 public:
  /// `window` knows which attempt is the last, and which have failed in this worker.
  Isolation(const ReceiveWindow& window, bool is_enabled, WallTime now);

  /// The worker holds one message at a time.
  bool is_on() const noexcept { return is_on_; }
  /// Requires that it is enabled.
  bool must_run_alone(const Delivery& delivery) const;
  /// Whether this lone message may stay until the running jobs among `held` have ended.
  bool may_keep(const Delivery& lone, const HeldSet& held) const;

  /// `held` are the messages from before.
  void note_arrival(std::span<const Delivery> arrived, const HeldSet& held, SteadyTime now);
  /// Ends the isolation if the worker has rested and holds no lone message. Returns when to call it again.
  SteadyTime review(const HeldSet& held, SteadyTime now) noexcept;

 private:
  bool may_follow_crash(const Delivery& delivery) const;

  const ReceiveWindow& window_;
  const bool is_enabled_;
  const std::chrono::system_clock::time_point started_;

  bool is_on_ = false;
  SteadyTime rest_end_;
};

}  // namespace peerq::detail
