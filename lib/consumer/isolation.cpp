#include "consumer/isolation.hpp"

#include <algorithm>
#include <cstdint>

#include "consumer/crashing_jobs.hpp"

namespace peerq::detail {

namespace {

/// How long a worker takes no job after it has released a lone message, unless its running jobs end first.
constexpr Milliseconds rest_after_release{250};
constexpr std::uint32_t lone_releases_max = 3;

/// Nothing waits for a job that has lost its lease, because it may never end.
bool holds_lone_message(const HeldSet& held) noexcept {
  return std::ranges::any_of(
      held, [](const HeldPtr& one) { return one->runs_alone && !one->settled && !one->lost; });
}

}  // namespace

Isolation::Isolation(const ReceiveWindow& window, bool is_enabled, WallTime now)
    : window_(window), is_enabled_(is_enabled), started_(to_time_point(now)) {}

/// A delivery does not say how the previous attempt ended. A reason shows that some attempt was nacked. That
/// is taken to be the previous one, unless an earlier run of this process may have had the message since.
bool Isolation::may_follow_crash(const Delivery& delivery) const {
  if (delivery.receive_count() == 1 || window_.follows_own_failure(delivery)) return false;
  return delivery.failure().last_error.empty() || delivery.sent_at() < started_;
}

bool Isolation::must_run_alone(const Delivery& delivery) const {
  if (is_crash_suspect(delivery)) return true;
  return window_.is_last_attempt(Access::state(delivery)->receive_count) && may_follow_crash(delivery);
}

/// It never stays beside a job that may have caused the last crash.
bool Isolation::may_keep(const Delivery& lone, const HeldSet& held) const {
  const bool was_often_released = lone.attempt() >= lone.receive_count() + lone_releases_max;
  return std::ranges::none_of(held, [&](const HeldPtr& one) {
    return one->is_running() && !one->lost &&
           (!was_often_released || one->runs_alone || may_follow_crash(one->delivery));
  });
}

void Isolation::note_arrival(std::span<const Delivery> arrived, const HeldSet& held, SteadyTime now) {
  if (!is_enabled_ || arrived.empty()) return;
  if (std::ranges::any_of(arrived, [this](const Delivery& one) { return must_run_alone(one); })) {
    is_on_ = true;
    rest_end_ = now + rest_after_release;
  } else if (is_on_) {
    is_on_ = holds_lone_message(held);
  }
}

SteadyTime Isolation::review(const HeldSet& held, SteadyTime now) noexcept {
  if (is_on_ && now >= rest_end_) {
    is_on_ = holds_lone_message(held);
    rest_end_ = now + rest_after_release;
  }
  return is_on_ ? rest_end_ : SteadyTime::never();
}

}  // namespace peerq::detail
