#include "node/shard/time/stamper.hpp"

#include <chrono>

#include "peerq/base/limits.hpp"

namespace peerq::node {
namespace {

/// A change of the lag by this amount or less is ignored, because it comes from rounding or from the delay of
/// a peer's clock report.
constexpr Milliseconds lag_step_min = std::chrono::seconds(1);

}  // namespace

Stamper::Stamper(const port::Clock& clock, Stamps newest, const Downtime& downtime,
                 engine::ClockLag lag) noexcept
    : clock_(&clock),
      steady_base_(clock.steady()),
      lease_base_(newest.lease + downtime.elapsed),
      newest_(newest),
      lag_(lag),
      anchor_(newest),
      stamped_(newest),
      observed_({lease_base_, downtime.clock ? *downtime.clock + Milliseconds(lag.total_ms) : clock.wall()}),
      accepted_(std::max(
          stamped_, Line({lease_base_, downtime.wall.value_or(clock.wall() + Milliseconds(-lag.total_ms))}))),
      trusted_(accepted_) {
  PEERQ_ASSERT(downtime.elapsed.count() >= 0);
  const Reading now = read();
  if (now.lag.count() <= lag.total_ms) accepted_ = trusted_ = std::max(stamped_, Line({now.lease, now.wall}));
}

[[gnu::flatten]] Stamps Stamper::issue(Reading now) noexcept {
  unstamped_.reset();
  const Stamps stamps = stamps_at(now);
  PEERQ_ASSERT(stamps.lease >= newest_.lease && stamps.wall >= newest_.wall);
  lag_.total_ms = now.lag.count();
  const bool keeps_line = now.is_far_behind;
  if (keeps_line || stamps.wall == now.trusted) anchor_ = stamps;
  if (!keeps_line) stamped_ = Line(stamps);
  trusted_ = stamped_;
  accepted_ = std::min(accepted_, std::max(stamped_, Line({now.lease, now.wall})));
  // `read` computed this flag from the previous stamps, so compute it again from the new ones.
  now.is_far_behind = stamps.wall - now.trusted > limits::clock_suspect_jump;
  stamped_offset_ = offset_of(stamps.wall, now);
  newest_ = stamps;
  return stamps;
}

Stamps Stamper::plausible() const noexcept {
  const Reading now = read();
  return {now.lease, std::max(stamped_.at(now.lease), now.trusted)};
}

SteadyTime Stamper::steady_at(LeaseTime time) const noexcept {
  if (time == LeaseTime::never()) return SteadyTime::never();
  return steady_base_ + std::chrono::nanoseconds(time - lease_base_);
}

ClockOffset Stamper::offset() const noexcept {
  const Reading now = read();
  return offset_of(stamps_at(now).wall, now);
}

[[gnu::flatten]] Stamper::Observation Stamper::observe() noexcept {
  const Reading now = read();
  unstamped_ = now;
  lag_.total_ms = now.lag.count();
  const WallTime clock = now.wall + now.lag;
  const Milliseconds jump = clock - observed_.at(now.lease);
  observed_ = Line({now.lease, clock});
  const Milliseconds unconfirmed = clock - accepted_.at(now.lease) - Milliseconds(lag_.confirmed_ms);
  return {.jump = std::chrono::abs(jump) > limits::clock_lead_max ? jump : Milliseconds(0),
          .is_suspect = unconfirmed > limits::clock_suspect_jump,
          .lasting = offset_of(stamps_at(now).wall, now).lasting()};
}

void Stamper::confirm(WallTime wall) noexcept {
  unstamped_.reset();
  const Reading now = read();
  const WallTime clock = agreed_clock(now.lease, now.wall + now.lag);
  if (std::chrono::abs(clock - wall) > limits::clock_suspect_jump) return;
  // The clock may have made a forward step just now, which is in `now.lag` but not yet in `lag_`. No entry
  // has been stamped since that step, so wall time can simply follow it. Leave that step out of the lag.
  const Milliseconds lag = std::min(now.lag, Milliseconds(lag_.total_ms));
  const WallTime confirmed = clock + -lag;
  // A clock that is now far behind wall time cannot confirm the earlier steps forward.
  if (stamped_.at(now.lease) - confirmed > limits::clock_suspect_jump) return;
  lag_ = {lag.count(), lag.count()};
  accepted_ = std::max(accepted_, Line({now.lease, confirmed}));
}

Stamper::Reading Stamper::read() const noexcept {
  const LeaseTime lease =
      lease_base_ + std::chrono::duration_cast<Microseconds>(clock_->steady() - steady_base_);
  const WallTime clock = clock_->wall();
  const WallTime agreed = agreed_clock(lease, clock);
  const Milliseconds lag = lag_at(lease, agreed);
  const WallTime trusted = std::min(clock, agreed) + -lag;
  return {lease, clock + -lag, lag, trusted, stamped_.at(lease) - trusted > limits::clock_suspect_jump};
}

Milliseconds Stamper::lag_at(LeaseTime lease, WallTime clock) const noexcept {
  const Milliseconds total(lag_.total_ms);
  const Milliseconds confirmed(lag_.confirmed_ms);
  if (clock - accepted_.at(lease) - total > limits::clock_suspect_jump) {
    // The clock has made a large step forward. Choose the new lag so that the next stamp is later than the
    // previous stamp, because the engine compares stamps to tell which messages were sent before the step.
    const Milliseconds stepped = clock - std::max(trusted_.at(lease), newest_.wall + Milliseconds(1));
    return stepped - total > lag_step_min ? stepped : total;
  }
  if (total == confirmed) return total;
  // The lag includes forward steps that are not confirmed. If the clock is now set back by more than a day,
  // that normally corrects these steps, so the lag shrinks. The exception is a step back that overshoots the
  // unconfirmed steps by more than a day. Such a step is a new error, as when the machine boots with its
  // clock in 1970, so the lag stays.
  const Milliseconds left = clock - stamped_.at(lease);
  const bool is_corrected =
      total - left > limits::clock_suspect_jump && confirmed - left <= limits::clock_suspect_jump;
  if (!is_corrected) return total;
  return left - confirmed > lag_step_min ? left : confirmed;
}

WallTime Stamper::agreed_clock(LeaseTime lease, WallTime own) const noexcept {
  if (!median_) return own;
  const WallTime middle = median_->at(lease);
  return std::chrono::abs(own - middle) > limits::clock_lead_max ? middle : own;
}

Stamps Stamper::stamps_at(const Reading& now) const noexcept {
  if (now.is_far_behind) return {now.lease, stamped_.at(now.lease)};
  const auto half = std::chrono::duration_cast<Milliseconds>((now.lease - anchor_.lease) / 2);
  const WallTime slowed = std::max(anchor_.wall + half, newest_.wall);
  return {now.lease, std::max(now.trusted, slowed)};
}

/// If the leader's clock is behind the voters' median, the offset is measured from the median, so that the
/// leader's slow clock does not shift the times of callers.
ClockOffset Stamper::offset_of(WallTime wall, const Reading& now) const noexcept {
  WallTime clock = now.trusted;
  if (median_) clock = std::max(clock, median_->at(now.lease) + -now.lag);
  return {clock, std::max(wall - clock, Milliseconds(0)), now.is_far_behind, now.lag};
}

}  // namespace peerq::node
