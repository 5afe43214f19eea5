#include "node/shard/time/clock_keeper.hpp"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

#include "peerq/base/plant.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::node {
namespace {

/// The file CLOCK has a slot for one clock record of each shard. The catalog has no timers and needs no
/// record, so its slot records the application's last call of `confirm_clock` instead.
constexpr ShardId confirmation_slot = catalog_shard;
/// The memory shard needs no record, because it keeps nothing across a restart. Its slot instead holds the
/// main store's estimate of the correct time. Spread shards read that estimate (`root_wall`) to judge whether
/// the wall clock is plausible.
constexpr ShardId root_clock_slot = memory_shard;

/// Returns the time from `record` to `now` by the boot clock. Returns nothing if they may be from different
/// boots.
std::optional<Microseconds> time_between(const port::ClockRecord& record, const port::ClockRecord& now) {
  if (now.boot == 0 || record.boot != now.boot || now.uptime < record.uptime) return std::nullopt;
  return now.uptime - record.uptime;
}

WallTime later_by(WallTime time, Microseconds passed) {
  return time + std::chrono::duration_cast<Milliseconds>(passed);
}

/// Returns a lower bound of the current lease time. Use it when `record` may be from another boot.
///
/// If the machine has rebooted since the record was written, at least the machine's uptime has passed, so the
/// uptime is added to the last known lease time. However, the data directory may instead have been moved to
/// another machine with the same machine id. That looks like a reboot, but the other machine's uptime proves
/// nothing. The added time is therefore capped by the time that has passed on the wall clock.
LeaseTime lease_after_reboot(Stamps newest, const port::ClockRecord& record, const port::ClockRecord& now) {
  if (record.machine != now.machine) return record.stamps.lease;
  const bool has_rebooted = record.boot != 0 && now.boot != 0 && record.boot != now.boot;
  const Stamps last = has_rebooted && newest.lease > record.stamps.lease ? newest : record.stamps;
  const Microseconds by_boot = has_rebooted ? now.uptime : now.uptime - record.uptime;
  const Microseconds by_wall = now.clock - last.wall - limits::clock_lead_max;
  return last.lease + std::max(std::min(by_boot, by_wall), Microseconds(0));
}

}  // namespace

Downtime downtime_since(Stamps newest, const std::optional<port::ClockRecord>& record,
                        const port::ClockRecord& now) {
  Downtime out;
  if (record) {
    const auto passed = time_between(*record, now);
    if (passed) {
      out.wall = later_by(record->stamps.wall, *passed);
      out.clock = later_by(record->clock, *passed);
    } else if (record->clock - record->stamps.wall > limits::clock_suspect_jump &&
               now.clock >= record->clock) {
      // The wall clock was already suspect (far ahead of wall time) when the record was written. Keep that
      // difference, so that the clock is still suspect after a reboot.
      out.wall = record->stamps.wall + (now.clock - record->clock);
    }
    const LeaseTime lease =
        passed ? record->stamps.lease + *passed : lease_after_reboot(newest, *record, now);
    // An older version of peerq, which does not update the record, may have run in the meantime. That
    // version's stamps are behind the lease time that the record predicts, so `lease - newest.lease` would
    // overstate the downtime. Cap the downtime by the wall time since the newest stamp.
    const Microseconds by_wall = out.wall.value_or(std::max(now.clock, record->stamps.wall)) - newest.wall;
    out.elapsed = std::max(std::min(lease - newest.lease, by_wall), Microseconds(0));
  }
  if (out.wall && now.clock - *out.wall > limits::clock_suspect_jump) out.clock = out.wall;
  if (out.clock || newest.wall == WallTime()) return out;
  // The length of the outage is unknown, so there is no exact reading to expect of the wall clock. Set
  // `out.clock`, which makes the stamper report a jump, only if the clock is behind its last known reading or
  // far ahead of that reading.
  const WallTime last =
      record ? record->clock + std::max(newest.wall - record->stamps.wall, Milliseconds(0)) : newest.wall;
  if (now.clock < last || now.clock - last > limits::clock_suspect_jump) out.clock = last;
  return out;
}

void ClockKeeper::open(const Stamper* model) {
  context_.now = context_.clock->steady();
  Stamps newest = replica_.machine->stamps();
  if (PEERQ_PLANTED(delay_ignored_on_restart)) newest.wall = newest.wall + limits::delay_max;
  applied_ = newest.lease;
  applied_at_ = ticker_.stamped_at = context_.now;
  if (replica_.queues != nullptr) replica_.logged_lag = replica_.queues->clock_lag();
  if (replica_.group != nullptr) {
    replica_.stamper.emplace(*context_.clock, newest, Downtime(), replica_.logged_lag);
    return;
  }
  // A new spread shard must not start from a clock that the main store knows to be far behind.
  if (const auto root = root_wall();
      root && newest == Stamps() && *root - context_.clock->wall() > limits::clock_suspect_jump) {
    replica_.stamper.emplace(*context_.clock, Stamps{LeaseTime(), *root});
  } else if (model != nullptr && (replica_.queues == nullptr || newest == Stamps())) {
    replica_.stamper = *model;
  } else {
    start_stamper(newest, read_record(newest));
  }
  catch_up();
}

/// The new stamper must know how much time has passed since the newest entry was stamped. This peer applied
/// that entry at `applied_at_`, after it was stamped, so at least the time since `applied_at_` has passed.
void ClockKeeper::begin_serving() {
  note_stamps();
  const Stamps newest = replica_.machine->stamps();
  if (replica_.queues != nullptr) replica_.logged_lag = replica_.queues->clock_lag();
  Downtime downtime = read_record(newest);
  if (!PEERQ_PLANTED(lease_time_stands_still)) {
    downtime.elapsed =
        std::max(downtime.elapsed, std::chrono::duration_cast<Microseconds>(context_.now - applied_at_));
  }
  start_stamper(newest, downtime);
  catch_up();
}

/// Creates the stamper. If the clock record is missing, any large forward steps of the clock count as
/// confirmed, as if the application had called `confirm_clock`. An operator can thus confirm the steps by
/// deleting the file CLOCK.
void ClockKeeper::start_stamper(Stamps newest, const Downtime& downtime) {
  const engine::ClockLag lag = replica_.logged_lag;
  replica_.stamper.emplace(*context_.clock, newest, downtime, lag);
  if (lag.total_ms == lag.confirmed_ms || !keeps_record() || context_.clock_records->read(slot())) return;
  replica_.stamper->confirm(root_wall().value_or(context_.clock->wall()));
}

/// Completes the start of a new stamper. If a timer has fallen due or the lag has changed, requests a tick
/// and makes reads wait until the tick is applied.
void ClockKeeper::catch_up() {
  take_confirmation();
  write_records();
  ticker_.stamped_at = context_.now;
  ticker_.invalidate();
  const engine::NextDue due = replica_.machine->next_due();
  const Stamps now = replica_.stamper->peek();
  const bool has_stepped =
      replica_.queues != nullptr && replica_.stamper->offset().lag.count() != replica_.logged_lag.total_ms;
  if (due.lease <= now.lease || due.wall <= now.wall || has_stepped || replica_.must_log_lag())
    hold_reads_for_tick();
}

void ClockKeeper::hold_reads_for_tick() {
  ticker_.wants_tick = true;
  replica_.raft.read_barrier = std::max(replica_.raft.read_barrier, next(replica_.machine->applied()));
}

void ClockKeeper::poll() {
  if (replica_.group != nullptr) note_stamps();
  if (context_.clock_suspect && context_.is_spread()) take_confirmation();
  const Stamper::Observation seen = replica_.stamper->observe();
  if (replica_.serves) {
    resolver_.follow_offset(seen.lasting);
    if (replica_.must_log_lag()) ticker_.wants_tick = true;
  }
  const bool has_changed = std::exchange(context_.clock_suspect, seen.is_suspect) != seen.is_suspect;
  if (!has_changed && seen.jump.count() == 0) return;
  // Only one shard reports a jump for the whole node. In a cluster that is the interval shard. A replicated
  // shard could miss a jump, because it replaces its stamper whenever this peer becomes its leader.
  if (!context_.is_spread() && replica_.id == (context_.is_clustered() ? interval_shard : data_shard)) {
    if (seen.jump.count() != 0) report(seen);
    if (has_changed)
      context_.observer->event(seen.is_suspect ? NodeEvent::clock_suspect : NodeEvent::clock_confirmed, "",
                               1);
  }
  write_records();
  ticker_.invalidate();
}

void ClockKeeper::confirm() {
  const WallTime clock = context_.clock->wall();
  replica_.stamper->confirm(clock);
  if (replica_.serves && replica_.must_log_lag()) hold_reads_for_tick();
  if (context_.clock_records == nullptr) return;
  if (replica_.id == catalog_shard) write_record(confirmation_slot, {LeaseTime(), clock});
  write_records();
}

/// Applies the last recorded call of `confirm_clock` to the stamper. The shard may have missed that call
/// because it was not running or not the leader, or it may have stopped before it logged the confirmation.
void ClockKeeper::take_confirmation() {
  if (context_.clock_records == nullptr) return;
  const auto confirmed = context_.clock_records->read(confirmation_slot);
  const auto passed = confirmed ? time_between(*confirmed, read_clocks()) : std::nullopt;
  if (passed) replica_.stamper->confirm(later_by(confirmed->clock, *passed));
}

/// Returns whether the shard keeps a clock record. A shard with several voters keeps none, because other
/// peers can stamp its entries.
bool ClockKeeper::keeps_record() const {
  if (context_.clock_records == nullptr || replica_.queues == nullptr) return false;
  if (replica_.group == nullptr) return replica_.persistence != Persistence::memory;
  const auto is_voter = [](const port::Server& server) { return server.role == port::ServerRole::voter; };
  return replica_.serves && std::ranges::count_if(replica_.group->members(), is_voter) == 1;
}

Downtime ClockKeeper::read_record(Stamps newest) const {
  if (!keeps_record()) return {};
  port::ClockRecord now = read_clocks();
  auto record = context_.clock_records->read(slot());
  const bool had_other_leader =
      record && now.term != record->term && now.term.value != record->term.value + 1;
  if (had_other_leader) record.reset();
  const auto root = root_wall();
  const bool root_suspects = root && now.clock - *root > limits::clock_suspect_jump;
  const Milliseconds lag(replica_.logged_lag.total_ms);
  now.clock = now.clock + -lag;
  if (record) record->clock = record->clock + -lag;
  Downtime downtime = downtime_since(newest, record, now);
  if (!downtime.wall && root_suspects) downtime.wall = *root + -lag;
  if (PEERQ_PLANTED(lease_time_stands_still)) downtime.elapsed = {};
  return downtime;
}

/// For a spread shard, returns the main store's estimate of the current time. Returns nothing for other
/// shards. A spread shard cannot rely on its own clock record alone: a short-lived process may end without
/// opening the shard, and so leave that record outdated.
std::optional<WallTime> ClockKeeper::root_wall() const {
  if (!context_.is_spread() || context_.clock_records == nullptr) return std::nullopt;
  return downtime_since({}, context_.clock_records->read(root_clock_slot), read_clocks()).wall;
}

void ClockKeeper::write_records() const {
  if (!keeps_record()) return;
  const Stamps now = replica_.stamper->plausible();
  write_record(slot(), now);
  if (slot() != interval_shard) return;
  write_record(root_clock_slot, {now.lease, now.wall + Milliseconds(replica_.stamper->lag().confirmed_ms)});
}

/// Writes a record that pairs `stamps` with the current uptime. The caller must read `stamps` before this
/// function reads the uptime. Otherwise the next process could overestimate the lease time, and end leases
/// early.
void ClockKeeper::write_record(ShardId slot, Stamps stamps) const {
  port::ClockRecord record = read_clocks();
  record.stamps = stamps;
  const auto written = context_.clock_records->write(slot, record);
  if (written || slot != interval_shard) return;
  context_.observer->log(LogLevel::warning,
                         "leases may not count the time until the next start: " + written.error().text());
}

port::ClockRecord ClockKeeper::read_clocks() const {
  const port::Boot boot = context_.clock_records->boot();
  return {.machine = boot.machine,
          .boot = boot.id,
          .uptime = std::chrono::duration_cast<Microseconds>(context_.clock->steady() - boot.began),
          .stamps = {},
          .clock = context_.clock->wall(),
          .term = replica_.group != nullptr ? replica_.group->term() : Term()};
}

void ClockKeeper::note_stamps() {
  const LeaseTime newest = replica_.machine->stamps().lease;
  if (std::exchange(applied_, newest) != newest) applied_at_ = context_.now;
}

void ClockKeeper::report(Stamper::Observation seen) const {
  const auto size = std::chrono::round<std::chrono::seconds>(std::chrono::abs(seen.jump));
  std::string text = "the wall clock has moved " + engine::duration_text(size) +
                     (seen.jump.count() > 0 ? " forward" : " back") + " since this node last read it";
  if (seen.is_suspect) {
    text +=
        ", which the boot clock contradicts, so older messages keep their remaining time. If that much "
        "time has really passed, call confirm_clock, or delete the file CLOCK from the closed data directory";
  }
  context_.observer->log(LogLevel::warning, text);
}

}  // namespace peerq::node
