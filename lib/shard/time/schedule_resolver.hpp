#pragma once
// Turns delivery windows and recurring schedules into wall clock times ahead of need, and proposes those
// (S78, S79). The engine knows no time zones; it only reports when its list of times runs short.

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <unordered_set>
#include <vector>

#include "shard/intake/intake.hpp"

namespace peerq::node {

/// The times as an engine command lists them.
std::vector<std::int64_t> milliseconds_of(const std::vector<WallTime>& times);

/// **Thread** the strand.
class ScheduleResolver {
 public:
  ScheduleResolver(Context& context, const Replica& replica, Intake& intake) noexcept
      : context_(context), replica_(replica), intake_(intake) {}

  /// Takes what the shard's last entry reported.
  void note_applied();
  /// Resolves all windows again, because the zones' rules may have changed, and finds the short schedules.
  void resume();
  /// This peer no longer serves the shard.
  void reset() { due_ = postponed_ = {}; }
  void poll();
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
    std::set<engine::ScheduleKey> schedules;

    bool empty() const noexcept { return windows.empty() && schedules.empty(); }
  };

  void resolve();
  Result<std::shared_ptr<CommandRequest>> resolve_windows(QueueId queue);
  Error extend_schedule(const engine::ScheduleKey& key);
  Result<WallTime> skip_missed(const engine::ScheduleRow& row, std::uint64_t& missed);
  Error failed(const std::string& what, const Error& error);

  Context& context_;
  const Replica& replica_;
  Intake& intake_;
  Items due_;
  /// Their zones could not be read. They wait for `retry_at_`, so that they hold up no others.
  Items postponed_;
  /// Nothing is resolved before this time.
  SteadyTime resume_at_;
  SteadyTime retry_at_ = SteadyTime::never();
  /// Missed runs computed since the last pause.
  std::size_t runs_examined_ = 0;
};

}  // namespace peerq::node
