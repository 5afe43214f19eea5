#include "shard/time/stamper.hpp"

#include <chrono>

#include "peerq/base/limits.hpp"

namespace peerq::node {

Stamper::Stamper(const port::Clock& clock, Stamps newest, const Downtime& downtime) noexcept
    : clock_(&clock),
      steady_base_(clock.steady()),
      lease_base_(newest.lease + downtime.elapsed),
      newest_(newest),
      anchor_(newest),
      stamped_(newest),
      observed_({lease_base_, downtime.clock.value_or(clock.wall())}),
      accepted_(std::max(stamped_, Line({lease_base_, downtime.wall.value_or(clock.wall())}))),
      trusted_(accepted_) {
  PEERQ_ASSERT(downtime.elapsed.count() >= 0);
  if (const Stamps now = read(); !is_suspect(now)) accepted_ = trusted_ = std::max(stamped_, Line(now));
}

Stamps Stamper::stamp() noexcept {
  const Stamps now = read();
  const Stamps stamps = stamps_at(now);
  PEERQ_ASSERT(stamps.lease >= newest_.lease && stamps.wall >= newest_.wall);
  const bool keeps_line = is_far_behind(now);
  if (keeps_line || stamps.wall == trusted_clock(now)) anchor_ = stamps;
  if (!keeps_line) stamped_ = Line(stamps);
  if (!is_suspect(now)) {
    trusted_ = stamped_;
    accepted_ = std::min(accepted_, std::max(stamped_, Line(now)));
  }
  stamped_offset_ = offset_of(stamps.wall, now);
  newest_ = stamps;
  return stamps;
}

Stamps Stamper::plausible() const noexcept {
  const Stamps now = read();
  return {now.lease, std::max(stamped_.at(now.lease), trusted_clock(now))};
}

SteadyTime Stamper::steady_at(LeaseTime time) const noexcept {
  if (time == LeaseTime::never()) return SteadyTime::never();
  return steady_base_ + std::chrono::nanoseconds(time - lease_base_);
}

ClockOffset Stamper::offset() const noexcept {
  const Stamps now = read();
  return offset_of(stamps_at(now).wall, now);
}

Stamper::Observation Stamper::observe() noexcept {
  const Stamps now = read();
  const Milliseconds jump = now.wall - observed_.at(now.lease);
  observed_ = Line(now);
  return {std::chrono::abs(jump) > limits::clock_lead_max ? jump : Milliseconds(0), is_suspect(now)};
}

void Stamper::confirm(WallTime wall) noexcept { accepted_ = std::max(accepted_, Line({read().lease, wall})); }

Stamps Stamper::read() const noexcept {
  const auto running = std::chrono::duration_cast<Microseconds>(clock_->steady() - steady_base_);
  return {lease_base_ + running, clock_->wall()};
}

bool Stamper::is_suspect(Stamps now) const noexcept {
  return now.wall - accepted_.at(now.lease) > limits::clock_suspect_jump;
}

WallTime Stamper::trusted_clock(Stamps now) const noexcept {
  const WallTime own = is_suspect(now) ? trusted_.at(now.lease) : now.wall;
  if (!median_) return own;
  const WallTime middle = median_->at(now.lease);
  return own - middle > limits::clock_lead_max ? middle : own;
}

bool Stamper::is_far_behind(Stamps now) const noexcept {
  return stamped_.at(now.lease) - trusted_clock(now) > limits::clock_suspect_jump;
}

Stamps Stamper::stamps_at(Stamps now) const noexcept {
  if (is_far_behind(now)) return {now.lease, stamped_.at(now.lease)};
  const auto half = std::chrono::duration_cast<Milliseconds>((now.lease - anchor_.lease) / 2);
  return {now.lease, std::max({trusted_clock(now), anchor_.wall + half, newest_.wall})};
}

/// A leader whose own clock is behind the others' must not shift the times of callers.
ClockOffset Stamper::offset_of(WallTime wall, Stamps now) const noexcept {
  const WallTime clock = std::max(trusted_clock(now), median_ ? median_->at(now.lease) : WallTime());
  return {clock, std::max(wall - clock, Milliseconds(0)), is_far_behind(now)};
}

}  // namespace peerq::node
