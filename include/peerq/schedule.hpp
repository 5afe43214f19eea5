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
  /// An interval such as `every 90s` (s, m, h or d, counted from when the schedule is set), a five-field cron
  /// expression such as `0 3 * * MON-FRI`, or `@hourly`, `@daily`, `@weekly`, `@monthly` or `@yearly`.
  std::string specification = {};
  /// IANA time zone of a cron expression, such as "Europe/Berlin".
  std::string zone = "UTC";
  /// Which runs to send after missing some in an outage.
  MissedRuns missed = MissedRuns::one;
  std::string body = {};
  /// Options of each message; `delay`, `deliver_at` and `deduplication_id` are not allowed.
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
  /// Runs that were skipped because of an outage.
  std::uint64_t missed_runs = 0;
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
