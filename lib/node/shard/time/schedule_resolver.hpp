#pragma once
// *Resolves* delivery windows and recurring schedules: computes their next times in advance, and proposes
// these times in commands (S78, S79). The engine knows no time zones. It only stores a list of times, and
// reports when that list runs short. The stored times of a schedule's future runs are its *plan*.

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <unordered_set>
#include <vector>

#include "call/inline.hpp"
#include "node/shard/intake/intake.hpp"
#include "node/shard/scans.hpp"

namespace peerq::node {

/// Converts the times to milliseconds, the form in which an engine command lists them.
std::vector<std::int64_t> milliseconds_of(const std::vector<WallTime>& times);

/// **Thread** the shard's strand.
class ScheduleResolver {
 public:
  ScheduleResolver(Context& context, const Replica& replica, Intake& intake, Scans& scans) noexcept
      : context_(context), replica_(replica), intake_(intake), scans_(scans) {}

  /// Records which windows and schedules have run short of times in the last applied entry, so that `poll`
  /// resolves them.
  void note_applied();
  /// Resolves all windows again and checks all schedules, because the clock or the time zone rules may have
  /// changed.
  void resume();
  /// Resolves the queue's windows and extends its schedules, without waiting for the scans of `resume`.
  void resume_queue(const engine::QueueConfig& queue);
  /// Resolves all windows and schedules again if the clock offset has changed (S91). `lead` is the amount by
  /// which wall time is permanently ahead of the clock (`ClockOffset::lasting`).
  void follow_offset(Milliseconds lead);
  /// Lets a closing shard send the scheduled messages that are due. Each call does one piece of that work.
  /// Returns false if nothing is left to do. The shard must be closing and have no entry in flight.
  bool catch_up();
  /// Drops all queued work. Call it when this peer is no longer the shard's active leader.
  void reset();
  PEERQ_INLINE void poll() {
    if (context_.now >= retry_at_) retry_postponed();
    if (!due_.empty()) resolve();
  }
  /// Returns when `poll` must run next. The result is valid only while this peer is the shard's active
  /// leader.
  SteadyTime next_deadline() const;

  /// Returns the `SetWindow` command that the caller must propose. Returns null if none is due, or if the
  /// windows cannot be resolved yet.
  std::shared_ptr<CommandRequest> take_windows(QueueId queue);
  /// Computes a schedule's runs as `Calendar::runs` does, but with all times in the shard's wall time.
  Result<std::vector<WallTime>> runs(std::string_view specification, std::string_view zone, WallTime anchor,
                                     WallTime after, std::size_t max) const;

 private:
  struct Items {
    std::unordered_set<QueueId> windows;
    /// `schedules` holds the schedules that need more runs. `plans` holds the schedules whose planned runs
    /// must be checked against the clock.
    std::set<engine::ScheduleKey> schedules;
    std::set<engine::ScheduleKey> plans;

    bool empty() const noexcept { return windows.empty() && schedules.empty() && plans.empty(); }
  };

  ScanProgress find_windows(QueueId& after);
  ScanProgress find_schedules(engine::ScheduleKey& after);
  void count_resolved();
  void retry_postponed();
  void resolve();
  void extend_due_schedules();
  Result<std::shared_ptr<CommandRequest>> resolve_windows(QueueId queue);
  Error extend_schedule(const engine::ScheduleKey& key);
  bool check_plan(const engine::ScheduleKey& key);
  void pause_after_many_runs();
  Result<WallTime> skip_missed(const engine::ScheduleRow& row, std::uint64_t& missed);
  Error failed(const std::string& what, const Error& error);

  Context& context_;
  const Replica& replica_;
  Intake& intake_;
  Scans& scans_;
  Items due_;
  /// The items that could not be resolved yet. They wait until `retry_at_`, so that they do not delay the
  /// items in `due_`.
  Items postponed_;
  /// Nothing is resolved before this time.
  SteadyTime resume_at_;
  SteadyTime retry_at_ = SteadyTime::never();
  /// The clock offset (`ClockOffset::lasting`) with which all windows and schedules were last resolved.
  Milliseconds planned_lead_{0};
  /// After the clock is set back by up to a day, it repeats times that it has already shown. The runs for
  /// these times were already sent, and must not be planned again. This field is the wall time at which the
  /// repetition ends.
  WallTime repeats_until_;
  /// Counts the computed runs. When the count reaches `limits::schedule_pass_max`, the resolver resets it and
  /// pauses until `resume_at_`, so that the strand can serve requests.
  std::size_t runs_examined_ = 0;
  /// Counts the resolved windows and schedules. When the count reaches `resolved_per_step`, the resolver
  /// resets it and leaves the rest of `due_` for a later step. The count is also reset when `due_` is empty.
  std::size_t resolved_ = 0;
};

}  // namespace peerq::node
