#pragma once
// Extends the leases of the messages that a consumer holds, and notices when one is lost (S65).
//
// It runs on whichever thread completes its timers and requests and calls no user code, so a handler or
// callback that blocks cannot delay it.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>

#include "consumer/dispatch_order.hpp"

namespace peerq::detail {

/// **Thread** any.
class LeaseKeeper : public std::enable_shared_from_this<LeaseKeeper> {
 public:
  /// `on_lost` is called, with no lock held, for a message whose lease has ended or is about to.
  LeaseKeeper(Queue queue, bool extend, std::function<void(const HeldPtr&)> on_lost);

  /// Returns the time to pass to `arm`, which is never if an earlier check is due anyway. This and `forget`
  /// call nothing, so the caller may hold a lock.
  SteadyTime watch(const HeldPtr& held);
  void forget(const HeldPtr& held);
  /// Like `watch`, for a job of a loop that may be watched already. From now on, `forget_unless_taken_over`
  /// does nothing for those who have had the job.
  SteadyTime take_over(const HeldPtr& held);
  /// `takeovers` is what `Held::takeovers` was when the caller got the job.
  void forget_unless_taken_over(const HeldPtr& held, std::uint32_t takeovers);
  bool watches(const Held& held);
  /// Makes sure that the leases are checked no later than `at`.
  void arm(SteadyTime at);

 private:
  /// When a lease needs attention.
  struct Due {
    SteadyTime extend = SteadyTime::never();
    SteadyTime lose = SteadyTime::never();
    SteadyTime next() const noexcept { return std::min(extend, lose); }
  };

  Due due_of(const Held& held) const;
  void check(SteadyTime armed_for);
  void extended(const HeldPtr& held, const Result<Extended>& result);
  NodeState& node() const noexcept { return *Access::handle(queue_)->node; }

  const Queue queue_;
  const bool extend_;
  const std::function<void(const HeldPtr&)> on_lost_;

  /// Guards the fields below, and the lease fields of `Held`.
  std::mutex mutex_;
  HeldSet watched_{&Held::keeper_position};
  /// The time of the earliest timer.
  SteadyTime armed_at_ = SteadyTime::never();
};

}  // namespace peerq::detail
