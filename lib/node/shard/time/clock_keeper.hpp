#pragma once
// Carries a shard's times across restarts and changes of leader, and watches the wall clock (S2, S64).
//
// Lease time advances with the boot clock during a run, so one record at its start tells the next run how
// much time has passed, however this one ends.
//
// That record is beside the log and not in it, because it means nothing to another peer or in a backup. It
// needs no sync.

#include <optional>

#include "peerq/port/clock_records.hpp"
#include "shard/time/schedule_resolver.hpp"
#include "shard/time/ticker.hpp"

namespace peerq::node {

/// What the record of an earlier run proves. `now` has the clocks of this run, and no stamps.
Downtime downtime_since(Stamps newest, const std::optional<port::ClockRecord>& record,
                        const port::ClockRecord& now);

/// **Thread** the strand.
class ClockKeeper {
 public:
  ClockKeeper(Context& context, Replica& replica, Ticker& ticker, ScheduleResolver& resolver) noexcept
      : context_(context), replica_(replica), ticker_(ticker), resolver_(resolver) {}

  /// Gives the shard its stamper after recovery. A shard without timers from an earlier run copies `model`,
  /// if there is one.
  void open(const Stamper* model);
  /// Gives a replicated shard a new stamper, once its leader has applied the whole log.
  void begin_serving();
  /// Reacts to jumps of the wall clock.
  void poll();
  /// Accepts the wall clock as it is.
  void confirm();

 private:
  ShardId slot() const noexcept { return context_.is_spread() ? context_.spread->shard : replica_.id; }
  bool keeps_record() const;
  Downtime read_record(Stamps newest) const;
  std::optional<WallTime> root_wall() const;
  void write_records() const;
  void write_record(ShardId slot, Stamps stamps) const;
  port::ClockRecord read_clocks() const;
  void start_stamper(Stamps newest, const Downtime& downtime);
  void hold_reads_for_tick();
  void note_stamps();
  void take_confirmation();
  void catch_up();
  void report(Stamper::Observation seen) const;

  Context& context_;
  Replica& replica_;
  Ticker& ticker_;
  ScheduleResolver& resolver_;
  /// The newest lease time that a replicated shard has applied, and a moment at which it was already issued.
  LeaseTime applied_;
  SteadyTime applied_at_;
};

}  // namespace peerq::node
