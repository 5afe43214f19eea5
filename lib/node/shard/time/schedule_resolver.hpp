#pragma once
// Turns delivery windows and recurring schedules into wall clock times ahead of need, and proposes those
// (S78, S79). The engine knows no time zones; it only reports when its list of times runs short.

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <unordered_set>
#include <vector>

#include "call/inline.hpp"
#include "shard/intake/intake.hpp"
#include "shard/scans.hpp"

namespace peerq::node {

/// The times as an engine command lists them.
std::vector<std::int64_t> milliseconds_of(const std::vector<WallTime>& times);

/// **Thread** the strand.
class ScheduleResolver {
 public:
  ScheduleResolver(Context& context, const Replica& replica, Intake& intake, Scans& scans) noexcept
      : context_(context), replica_(replica), intake_(intake), scans_(scans) {}

  /// Takes what the shard's last entry reported.
  void note_applied();
  /// Resolves all windows again and checks all schedules, because the zones' rules or the clock may have
  /// changed.
  void resume();
  /// Resolves the queue's windows and extends its schedules, without waiting for the scans of `resume`.
  void resume_queue(const engine::QueueConfig& queue);
  /// Takes the current `ClockOffset::lasting`, and plans again if it has changed (S91).
  void follow_offset(Milliseconds lead);
  /// For a closing shard that has no entry in flight: takes the next step towards sending all runs that are
  /// due. Returns false if there is none.
  bool catch_up();
  /// This peer no longer serves the shard.
  void reset();
  PEERQ_INLINE void poll() {
    if (context_.now >= retry_at_) retry_postponed();
    if (!due_.empty()) resolve();
  }
  /// Only while this peer serves the shard.
  SteadyTime next_deadline() const;

  /// If the queue's windows wait to be resolved and can be: the command, which the caller must propose.
  std::shared_ptr<CommandRequest> take_windows(QueueId queue);
  /// As `Calendar::runs`, with all times in the shard's wall time.
  Result<std::vector<WallTime>> runs(std::string_view specification, std::string_view zone, WallTime anchor,
                                     WallTime after, std::size_t max) const;

 private:
  struct Items {
    std::unordered_set<QueueId> windows;
    /// Schedules that need more runs, and those whose planned runs must be compared with the clock.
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
  /// They could not be resolved yet, and wait for `retry_at_`, so that they hold up no others.
  Items postponed_;
  /// Nothing is resolved before this time.
  SteadyTime resume_at_;
  SteadyTime retry_at_ = SteadyTime::never();
  /// The offset for which everything was last resolved.
  Milliseconds planned_lead_{0};
  /// After a small step back, the clock repeats times until this wall time. Their runs were already sent.
  WallTime repeats_until_;
  /// Runs computed since the last pause.
  std::size_t runs_examined_ = 0;
  /// Windows and schedules resolved since the last pause, or since nothing was due.
  std::size_t resolved_ = 0;
};

}  // namespace peerq::node
