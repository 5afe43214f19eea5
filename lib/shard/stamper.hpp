#pragma once
// The time stamps of a shard's entries (S1, S2, S64). A stamp can never be taken back.
//
// Lease time continues from the newest stamp of the log, at the speed of the monotonic clock. Wall time
// follows the wall clock, but never goes back: while the clock is behind, it advances at half speed. A wall
// clock that jumps far ahead is not trusted until somebody confirms it; wall time then follows the monotonic
// clock. One that is far ahead of the other peers' is replaced by the median of all.

#include <algorithm>
#include <chrono>
#include <optional>
#include <vector>

#include "peerq/base/assert.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/port/clock.hpp"

namespace peerq::node {

/// Of two in the middle, the earlier: a stamp that is too early ends nothing before its time.
inline WallTime median(std::vector<WallTime> clocks) {
  PEERQ_ASSERT(!clocks.empty());
  std::sort(clocks.begin(), clocks.end());
  return clocks[(clocks.size() - 1) / 2];
}

/// **Thread** the strand.
class Stamper {
 public:
  /// Continues from `newest`, the newest stamps in the shard's log.
  Stamper(const port::Clock& clock, Stamps newest) noexcept
      : clock_(&clock),
        steady_base_(clock.steady()),
        wall_base_(clock.wall()),
        lease_base_(newest.lease),
        trusted_at_(clock.steady()),
        trusted_(clock.wall()),
        newest_(newest),
        anchor_(newest) {}

  /// The stamps for a new entry.
  Stamps stamp() noexcept {
    const bool trusted = !suspect();
    newest_ = peek();
    if (trusted_wall() >= newest_.wall) anchor_ = newest_;
    if (trusted) {
      trusted_at_ = clock_->steady();
      trusted_ = clock_->wall();
    }
    return newest_;
  }

  /// What `stamp` would return, without issuing it.
  Stamps peek() const noexcept {
    const LeaseTime lease = lease_at(clock_->steady());
    const WallTime wall = trusted_wall();
    if (wall >= newest_.wall) return {lease, wall};
    const auto half = (lease - anchor_.lease) / 2;
    const WallTime slowed = anchor_.wall + std::chrono::duration_cast<Milliseconds>(half);
    return {lease, slowed > newest_.wall ? slowed : newest_.wall};
  }

  /// The local time at which the lease clock will show `time`.
  SteadyTime steady_at(LeaseTime time) const noexcept {
    if (time == LeaseTime::never()) return SteadyTime::never();
    return steady_base_ + std::chrono::nanoseconds(time - lease_base_);
  }

  /// Whether the wall clock has run more than a day ahead of the monotonic clock. It stays true until
  /// `confirm`, even if the clock is set back (S64).
  bool suspect() noexcept {
    suspect_ = suspect_ || jumped();
    return suspect_;
  }

  /// Accepts the wall clock. Jumps are measured from now on.
  void confirm() noexcept {
    const SteadyTime now = clock_->steady();
    lease_base_ = lease_at(now);
    steady_base_ = now;
    wall_base_ = clock_->wall();
    suspect_ = false;
  }

  /// Sets the median of the voters' wall clocks. It advances with the monotonic clock until the next call, so
  /// that a jump in between is noticed at once.
  void take_median(WallTime wall) noexcept {
    median_ = wall;
    median_at_ = clock_->steady();
  }

 private:
  bool jumped() const noexcept {
    return clock_->wall() - wall_base_ > since(steady_base_) + limits::clock_suspect_jump;
  }

  /// The wall clock as far as it is trusted.
  WallTime trusted_wall() const noexcept {
    const WallTime own = suspect_ || jumped() ? trusted_ + since(trusted_at_) : clock_->wall();
    if (!median_) return own;
    const WallTime middle = *median_ + since(median_at_);
    return own - middle > limits::clock_lead_max ? middle : own;
  }

  Milliseconds since(SteadyTime then) const noexcept {
    return std::chrono::duration_cast<Milliseconds>(clock_->steady() - then);
  }

  LeaseTime lease_at(SteadyTime now) const noexcept {
    return lease_base_ + std::chrono::duration_cast<Microseconds>(now - steady_base_);
  }

  const port::Clock* clock_;
  SteadyTime steady_base_;
  WallTime wall_base_;
  LeaseTime lease_base_;
  bool suspect_ = false;
  /// The last reading of the wall clock before it became suspect.
  SteadyTime trusted_at_;
  WallTime trusted_;
  /// None on a single node, and before this peer leads.
  std::optional<WallTime> median_;
  SteadyTime median_at_;
  Stamps newest_;
  /// The last stamps at which the wall clock was not behind. Slowed wall time counts from here, so that
  /// stamps in quick succession do not each round their step to zero.
  Stamps anchor_;
};

}  // namespace peerq::node
