#pragma once
// The time stamps of a shard's entries (S1, S2, S64). A stamp can never be taken back.
//
// Lease time runs at the speed of the monotonic clock. Wall time follows the wall clock, with exceptions:
// - A clock that is far ahead of the other peers' is replaced by the median of all.
// - A clock that jumps more than a day ahead is suspect. Wall time follows the monotonic clock meanwhile.
// - A clock that is behind by up to a day is awaited: wall time advances at half speed.
// - A clock that is further behind is not awaited: wall time follows the monotonic clock, and stays ahead.
//
// A suspect clock is ignored and not just flagged, because one wrong stamp would expire messages. Wall time
// is not rewound after a correction: that would strand the delays that were set under the fast clock, and if
// the correction is the mistake, new messages would expire when it is undone. `ClockOffset` converts the
// times of callers instead.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include "peerq/base/assert.hpp"
#include "peerq/port/clock.hpp"
#include "shard/time/clock_offset.hpp"

namespace peerq::node {

/// Of two in the middle, the earlier: a stamp that is too early ends nothing before its time.
inline WallTime median(std::vector<WallTime> clocks) {
  PEERQ_ASSERT(!clocks.empty());
  std::sort(clocks.begin(), clocks.end());
  return clocks[(clocks.size() - 1) / 2];
}

/// What is known about the time since the newest stamps of a log.
struct Downtime {
  /// At least this much has passed.
  Microseconds elapsed{0};
  /// The wall time now, according to the boot clock. A wall clock far beyond it is suspect.
  std::optional<WallTime> wall = {};
  /// What the wall clock should read now. Another reading is reported as a jump.
  std::optional<WallTime> clock = {};
};

/// **Thread** the strand.
class Stamper {
 public:
  /// Continues from `newest`, the newest stamps in the shard's log.
  Stamper(const port::Clock& clock, Stamps newest, const Downtime& downtime = {}) noexcept;

  /// The stamps for a new entry.
  Stamps stamp() noexcept;
  /// What `stamp` would return, without issuing it.
  Stamps peek() const noexcept { return stamps_at(read()); }
  /// The lease time, with a wall time that later stamps do not outrun unless the clock jumps.
  Stamps plausible() const noexcept;
  /// The local time at which the lease clock will show `time`.
  SteadyTime steady_at(LeaseTime time) const noexcept;

  /// How far wall time is ahead of the clock: now, and at the last `stamp`.
  ClockOffset offset() const noexcept;
  const ClockOffset& stamped_offset() const noexcept { return stamped_offset_; }

  struct Observation {
    /// By how much the wall clock was set since the last call; 0 if by little.
    Milliseconds jump{0};
    /// The wall clock is more than a day ahead of the monotonic clock (S64).
    bool is_suspect = false;
  };
  Observation observe() noexcept;
  /// Accepts that the wall clock has reached `wall`. Jumps are measured from there.
  void confirm(WallTime wall) noexcept;

  /// Sets the median of the voters' wall clocks. It advances with the monotonic clock until the next call, so
  /// that a jump in between is noticed at once.
  void take_median(WallTime wall) noexcept { median_ = Line({read().lease, wall}); }

 private:
  /// A wall time that advances with lease time. A later line compares as greater.
  class Line {
   public:
    explicit Line(Stamps through) noexcept : origin_us_(through.wall.ms * 1'000 - through.lease.us) {}
    WallTime at(LeaseTime lease) const noexcept { return {(origin_us_ + lease.us) / 1'000}; }
    friend bool operator<(Line a, Line b) noexcept { return a.origin_us_ < b.origin_us_; }

   private:
    std::int64_t origin_us_;
  };

  /// The lease time and the wall clock's reading. The other private methods take such a pair.
  Stamps read() const noexcept;
  bool is_suspect(Stamps now) const noexcept;
  /// The wall clock as far as it is trusted.
  WallTime trusted_clock(Stamps now) const noexcept;
  bool is_far_behind(Stamps now) const noexcept;
  Stamps stamps_at(Stamps now) const noexcept;
  ClockOffset offset_of(WallTime wall, Stamps now) const noexcept;

  const port::Clock* clock_;
  SteadyTime steady_base_;
  LeaseTime lease_base_;
  Stamps newest_;
  /// Slowed wall time counts from here, so that stamps in quick succession do not each round their step to
  /// zero.
  Stamps anchor_;
  /// Continues the newest stamp. It is not moved while wall time follows it, for the same reason.
  Line stamped_;
  /// Continues the last reading of the wall clock.
  Line observed_;
  /// A clock more than a day beyond this line is suspect.
  Line accepted_;
  /// Replaces a suspect clock.
  Line trusted_;
  /// None on a single node, and before this peer leads.
  std::optional<Line> median_;
  ClockOffset stamped_offset_;
};

}  // namespace peerq::node
