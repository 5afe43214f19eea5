#pragma once
// Calculations that need the time zone database: when delivery windows open and close, and when schedules
// run. The proposer resolves these to wall-clock times and writes them to the log, so the engine needs no
// time zones (S78, S79). The only implementation uses the system's database (lib/adapters/calendar).
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <span>
#include <string_view>
#include <vector>

#include "peerq/base/queue_options.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"

namespace peerq::port {

/// Whether a queue with delivery windows is open, and when that changes.
struct Turns {
  /// The state at the requested time.
  bool open = true;
  /// The times at which the state toggles, in ascending order.
  std::vector<WallTime> turns;

  friend bool operator==(const Turns&, const Turns&) = default;
};

/// Resolves delivery windows and schedules, which are given in the local time of a zone.
///
/// A schedule specification is one of:
/// - `every <n><unit>`, from 1 s to 10 years. The unit is `s`, `m`, `h` or `d` (24 hours).
/// - A cron expression, `minute hour day-of-month month day-of-week`. Each field is `*`, a number, a range
///   `a-b`, `*` or a range with a step `/n`, or a comma-separated list of these. Months may be written JAN to
///   DEC and weekdays SUN to SAT, in any case. Both 0 and 7 are Sunday, which may also end a range
///   (`FRI-SUN`). If neither day field begins with `*`, a day only has to match one of them, as in Vixie
///   cron.
/// - `@hourly`, `@daily`, `@weekly` (Sunday), `@monthly` or `@yearly`: the first minute of that period.
///
/// When the clocks change:
/// - If a local time occurs twice, a window opens at the first occurrence and closes at the second. A
///   boundary in skipped time moves to the first instant after the gap. A window therefore loses no time. One
///   that becomes empty is omitted.
/// - A cron run whose local time is skipped happens once, at the first instant after the gap. One whose local
///   time occurs twice happens at the first occurrence. But if the hour field contains `*` or 0-23, with or
///   without a step, or lists all hours, the expression runs whenever the local clock shows a matching
///   minute.
///
/// **Units** wall-clock milliseconds, from 1970 through 9999.
/// **Errors** of every method: `invalid_argument` names the field, the problem and the allowed values;
/// `not_supported`: the database is missing or unusable, so install the package tzdata.
/// **Thread** any. The first use of a zone reads the database. A later update of it takes effect when the
/// process restarts.
class Calendar {
 public:
  virtual ~Calendar() = default;

  /// Checks that `turns` accepts these windows.
  virtual Result<void> check(std::span<const DeliveryWindow> windows) const = 0;

  /// Returns whether any window is open at `from`, and up to `max` later changes of that state. Windows that
  /// overlap or touch are merged; without windows, the state is always open. Fewer than `max` changes means
  /// that there are no others within 400 days of `from`; call again from the last one.
  virtual Result<Turns> turns(std::span<const DeliveryWindow> windows, WallTime from,
                              std::size_t max) const = 0;

  /// Checks that `runs` accepts this schedule. An expression that never runs (30 FEB) is rejected. `zone` is
  /// ignored for `every`.
  virtual Result<void> check_schedule(std::string_view specification, std::string_view zone) const = 0;

  /// Returns the next runs after `after` in ascending order: at most `max`, at most
  /// `limits::schedule_runs_max`, and none after the year 9999. `every` runs at `anchor` and at whole
  /// intervals after it, whatever the zone. Cron expressions ignore `anchor`.
  virtual Result<std::vector<WallTime>> runs(std::string_view specification, std::string_view zone,
                                             WallTime anchor, WallTime after, std::size_t max) const = 0;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
