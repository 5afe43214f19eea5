#pragma once
// Carries a shard's lease time and wall time (stamper.hpp) across restarts and changes of leader, and watches
// the wall clock for jumps (S2, S64).
//
// While the node runs, lease time advances with the boot clock, which counts the time since the machine
// started. When the node opens, the keeper writes a `ClockRecord` that pairs the lease time with the boot
// clock's reading. From that one record, the next process can compute how much time has passed, even after a
// crash.
//
// The record is stored outside the log, because it means nothing to another peer or in a backup. It need not
// be synced to disk.

#include <optional>

#include "node/shard/time/schedule_resolver.hpp"
#include "node/shard/time/ticker.hpp"
#include "peerq/port/clock_records.hpp"

namespace peerq::node {

/// Computes how long the shard was down, that is, the time since the `newest` stamps in its log. `record` is
/// the clock record that an earlier process wrote. `now` holds the current clock readings; its stamps are not
/// used.
Downtime downtime_since(Stamps newest, const std::optional<port::ClockRecord>& record,
                        const port::ClockRecord& now);

/// **Thread** the shard's strand.
class ClockKeeper {
 public:
  ClockKeeper(Context& context, Replica& replica, Ticker& ticker, ScheduleResolver& resolver) noexcept
      : context_(context), replica_(replica), ticker_(ticker), resolver_(resolver) {}

  /// Creates the shard's stamper after recovery. `model` is the stamper of another shard, or null. If an
  /// unreplicated shard has no timers that must survive the restart, it copies `model`. That is the case for
  /// the catalog, and for a shard that has no stamps yet.
  void open(const Stamper* model);
  /// Creates a new stamper for a replicated shard. Call it once this peer is the leader and has applied the
  /// whole log.
  void begin_serving();
  /// Reacts to jumps of the wall clock.
  void poll();
  /// Accepts the current reading of the wall clock as correct. Call it when the application calls
  /// `confirm_clock`.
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
  /// `applied_` is the newest lease stamp that a replicated shard has applied. `applied_at_` is a local time
  /// by which that stamp had certainly been issued.
  LeaseTime applied_;
  SteadyTime applied_at_;
};

}  // namespace peerq::node
