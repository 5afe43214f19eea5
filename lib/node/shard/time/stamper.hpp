#pragma once
// This folder keeps a shard's time, because the engine reads no clock and knows only the timestamps in the
// log entries. `Stamper` issues these timestamps, `ClockKeeper` carries them across restarts and elections,
// `Ticker` requests an entry when a timer is due, and `ScheduleResolver` computes the times of schedules and
// delivery windows. `ShardRunner` and its `Replica` own these components, `ShardLoop` polls them, and the
// `Batcher` stamps each entry. Everything runs on the shard's strand.
//
// Each entry is stamped with two times, *lease time* and *wall time* (S1, S2, S64). A stamp can never be
// taken back, so the stamper lets neither time decrease.
//
// Lease time runs at the speed of the monotonic clock. Wall time is the shard's own version of the machine's
// wall clock. It follows that clock, with these exceptions:
// - If the clock is far ahead of the other peers' clocks, the median of the voters' clocks is used instead.
// - If the clock steps forward by more than a day, the step is added to the *lag*, which is subtracted from
//   every later reading. The clock is then *suspect*, until it is set back or the application calls
//   `confirm_clock`. Even a confirmed step stays in the lag.
// - If the clock is behind wall time by up to a day, wall time advances at half speed until the clock has
//   caught up.
// - If the clock is further behind, wall time advances at the speed of the monotonic clock, and stays ahead.
//
// Wall time does not follow a large step forward, because the step may be an error, and a single stamp far in
// the future would expire messages.
//
// Wall time is not rewound when the clock is set back, because that would do harm in both possible cases:
// - If the clock was wrong before the step, rewinding would lengthen every existing delay by the size of the
//   step.
// - If the clock is wrong after the step, rewinding would stamp new messages too early. They would expire
//   once the clock is corrected.
//
// Wall time can thus be ahead of the clock or behind it. `ClockOffset` converts between wall time and the
// times that callers use.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include "node/shard/time/clock_offset.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/engine/rows/clock_state.hpp"
#include "peerq/port/clock.hpp"

namespace peerq::node {

/// Returns the median of the clocks. For an even count it returns the earlier of the two middle values,
/// because a stamp that is too early expires nothing prematurely.
inline WallTime median(std::vector<WallTime> clocks) {
  PEERQ_ASSERT(!clocks.empty());
  std::sort(clocks.begin(), clocks.end());
  return clocks[(clocks.size() - 1) / 2];
}

/// What a shard knows, after a restart or an election, about the time that has passed since the newest stamps
/// in its log.
struct Downtime {
  /// A lower bound of the time that has passed.
  Microseconds elapsed{0};
  /// The current wall time, as computed from the machine's uptime (the boot clock). A wall clock that is far
  /// ahead of this time is suspect.
  std::optional<WallTime> wall = {};
  /// The expected reading of the wall clock, minus the lag. A different reading is reported as a jump.
  std::optional<WallTime> clock = {};
};

/// **Thread** the shard's strand.
class Stamper {
 public:
  /// Continues from `newest`, the newest stamps in the shard's log, and from the lag that the shard has
  /// stored.
  Stamper(const port::Clock& clock, Stamps newest, const Downtime& downtime = {},
          engine::ClockLag lag = {}) noexcept;

  /// Issues the stamps for a new entry.
  Stamps stamp() noexcept { return issue(read()); }
  /// Issues stamps like `stamp`, but the first call after `observe` reuses the clock readings of `observe`.
  /// The entry's requests must have arrived before `observe` was called. Otherwise their delays would count
  /// from before their arrival, and end early.
  Stamps stamp_as_observed() noexcept { return unstamped_ ? issue(*unstamped_) : stamp(); }
  /// Returns what `stamp` would return now, without issuing the stamps.
  Stamps peek() const noexcept { return stamps_at(read()); }
  /// Returns the current lease time and an upper bound of the current wall time, for a `ClockRecord`. The
  /// next process adds the elapsed time to this bound, to judge whether its own clock reading is plausible.
  Stamps plausible() const noexcept;
  /// Returns the time on the monotonic clock at which lease time will reach `time`.
  SteadyTime steady_at(LeaseTime time) const noexcept;

  /// These return how wall time differs from the wall clock: `offset` as of now, and `stamped_offset` as of
  /// the last stamp.
  ClockOffset offset() const noexcept;
  const ClockOffset& stamped_offset() const noexcept { return stamped_offset_; }
  /// Returns the lag as of the last call of `stamp`, `observe` or `confirm`.
  engine::ClockLag lag() const noexcept { return lag_; }

  struct Observation {
    /// The amount by which the wall clock has jumped since the last `observe`. It is 0 for a jump of at most
    /// `limits::clock_lead_max`.
    Milliseconds jump{0};
    /// The wall clock has gained more than a day on the monotonic clock, and the application has not
    /// confirmed that step (S64).
    bool is_suspect = false;
    /// The current `ClockOffset::lasting`.
    Milliseconds lasting{0};
  };
  /// Reads the clocks, and reports whether the wall clock has jumped or is suspect.
  Observation observe() noexcept;
  /// Accepts the wall clock as correct if it is within a day of `wall`, the time that is known to be correct.
  /// Later steps are measured from the accepted reading.
  void confirm(WallTime wall) noexcept;

  /// Sets the median of the voters' wall clocks. The median advances with the monotonic clock until the next
  /// call, so that a jump of this peer's clock in between is noticed at once.
  void take_median(WallTime wall) noexcept {
    median_ = Line({read().lease, wall});
    unstamped_.reset();
  }

 private:
  /// Predicts wall time from lease time, on the assumption that both advance at the same speed from a given
  /// pair of stamps. In a plot of one time against the other, that is a straight line. A line compares as
  /// greater if it predicts a later wall time.
  class Line {
   public:
    explicit Line(Stamps through) noexcept : origin_us_(through.wall.ms * 1'000 - through.lease.us) {}
    WallTime at(LeaseTime lease) const noexcept { return {(origin_us_ + lease.us) / 1'000}; }
    friend bool operator<(Line a, Line b) noexcept { return a.origin_us_ < b.origin_us_; }

   private:
    std::int64_t origin_us_;
  };

  struct Reading {
    LeaseTime lease;
    /// The reading of the wall clock, minus `lag`.
    WallTime wall;
    Milliseconds lag;
    /// The same as `wall`, unless this peer's clock is far ahead of the voters' median. It is then the
    /// median, minus `lag`.
    WallTime trusted;
    /// True if `trusted` is more than a day behind wall time. Wall time then does not slow down to let the
    /// clock catch up.
    bool is_far_behind;
  };

  /// Reads the clocks. If the wall clock has just jumped, the result already has the new lag, unlike `lag_`.
  Reading read() const noexcept;
  Stamps issue(Reading now) noexcept;
  /// Returns the lag that applies if the wall clock reads `clock` at the lease time `lease`.
  Milliseconds lag_at(LeaseTime lease, WallTime clock) const noexcept;
  /// Returns `own`, or the voters' median if the two differ by more than `limits::clock_lead_max`.
  WallTime agreed_clock(LeaseTime lease, WallTime own) const noexcept;
  Stamps stamps_at(const Reading& now) const noexcept;
  ClockOffset offset_of(WallTime wall, const Reading& now) const noexcept;

  const port::Clock* clock_;
  SteadyTime steady_base_;
  LeaseTime lease_base_;
  Stamps newest_;
  engine::ClockLag lag_;
  /// The fixed starting point from which wall time is computed while it runs at half speed. If each stamp
  /// were computed from the previous one, the small increments between frequent stamps would all round down
  /// to zero.
  Stamps anchor_;
  /// The line through the newest stamps. While the clock is far behind, new stamps are computed from this
  /// line. The line is then not updated, because each update would lose a fraction of a millisecond to
  /// rounding.
  Line stamped_;
  /// The line through the wall clock's reading at the last `observe`. Jumps are measured against it.
  Line observed_;
  /// The line against which large steps forward are detected. The clock has made such a step if its reading,
  /// minus the lag, is more than a day ahead of this line.
  Line accepted_;
  /// Wall time continues on this line after a large step forward.
  Line trusted_;
  /// The line of the voters' median. It is empty on a single node, and before this peer becomes the leader.
  std::optional<Line> median_;
  ClockOffset stamped_offset_;
  /// The clock readings of the last `observe`. Any other call that changes the stamper clears them.
  std::optional<Reading> unstamped_;
};

}  // namespace peerq::node
