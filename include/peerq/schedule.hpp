#pragma once
// Recurring schedules of a queue (S79).
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

#include "peerq/base/queue_options.hpp"
#include "peerq/message.hpp"

namespace peerq {

/// What a schedule sends, and when.
struct ScheduleOptions {
  /// When to send, in up to 256 B. `Queue::schedules` may return an equivalent spelling.
  /// - An interval such as `every 90s`, `every 5 minutes` or just `1h30m`: whole seconds from 1 s to 10
  ///   years, counted from when the schedule is set.
  /// - Five cron fields, such as `0 3 * * MON-FRI`. They may use `0/15`, `?` and English names.
  /// - `@hourly`, `@daily` (`@midnight`), `@weekly`, `@monthly` or `@yearly` (`@annually`).
  std::string specification = {};
  /// IANA time zone of a cron expression, such as "Europe/Berlin".
  ///
  /// Zones are read only once, also for delivery windows.
  /// After a restart with new zone data, windows are recomputed at once, and schedules when their 64
  /// precomputed runs get low. An unreadable zone is logged and retried every minute; meanwhile its windows
  /// stay unchanged and its schedules pause.
  std::string zone = "UTC";
  /// Which runs to send after missing some in an outage.
  MissedRuns missed = MissedRuns::one;
  /// The body of each message.
  std::string body = {};
  /// Options of each message; `delay` and `deliver_at` are not allowed. A run is skipped while a
  /// message holds its `unique_key`. A `deduplication_id` does the same, but needs `keep_first` or
  /// `keep_last`.
  SendOptions message = {};
};

/// The current state of a schedule.
struct ScheduleSummary {
  std::string name = {};
  std::string specification = {};
  std::string zone = {};
  MissedRuns missed = MissedRuns::one;
  /// The time of the next run; empty if there is none.
  std::optional<std::chrono::system_clock::time_point> next = {};
  std::uint64_t sent = 0;
  /// Runs that the queue refused, for example because it was full.
  std::uint64_t lost = 0;
  /// Runs that were skipped because of an outage, or because a message held their key.
  std::uint64_t missed_runs = 0;
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
