// Time across the runs of a node that is closed most of the time, and across wrong clocks (S2, S4, S64).
#include <algorithm>
#include <chrono>
#include <string>

#include "node/shard/time/clock_keeper.hpp"
#include "peerq/peerq.hpp"
#include "sim/node_rig.hpp"

namespace peerq::test {
namespace {

using ClockTime = std::chrono::system_clock::time_point;

constexpr Milliseconds one_year = 365 * 24h;

enum class RunEnd : std::uint8_t { close, destroy, kill };

/// A program that opens the same directory repeatedly.
struct RecurringProgram : NodeRig {
  explicit RecurringProgram(RunEnd how = RunEnd::close) : end(how) {}

  void stop() {
    run_for(50ms);
    if (end == RunEnd::close) REQUIRE(node->close());
    if (end == RunEnd::kill) kill();
    node.reset();
  }
  void restart(Milliseconds pause, Milliseconds clock_change = {}) {
    stop();
    run_for(pause);
    clock()->jump_wall(clock_change);
    start();
  }
  ClockTime calendar() const { return ClockTime(Milliseconds(clock()->wall().ms)); }
  Milliseconds time_until(SteadyTime time) const {
    return std::chrono::duration_cast<Milliseconds>(time - now());
  }
  void lease_one(const QueueOptions& options) {
    create("q", options).send("x").value();
    REQUIRE(queue("q").receive().value().size() == 1);
  }
  /// Requires that the next message arrives after `time`, and deletes it.
  void expect_message_after(Milliseconds time) {
    const SteadyTime before = now();
    REQUIRE(queue("q").receive_and_delete({.wait = 10min}).value().size() == 1);
    const auto waited = std::chrono::duration_cast<Milliseconds>(now() - before);
    CHECK(waited >= time - 50ms);
    CHECK(waited <= time + 100ms);
  }
  std::ptrdiff_t warnings(const std::string& text) const {
    return std::ranges::count_if(observer()->lines(LogLevel::warning),
                                 [&](const auto& line) { return line.contains(text); });
  }

  RunEnd end;
};

TEST_CASE("S2 the first call of a short run sees a lease end on time") {
  RecurringProgram rig(GENERATE(RunEnd::close, RunEnd::destroy, RunEnd::kill));
  const auto durability = GENERATE(Durability::sync, Durability::interval);
  const bool asks_statistics = GENERATE(false, true);
  rig.lease_one({.durability = durability, .sync_interval = 1ms, .visibility_timeout = 150s});
  for (int minute = 1; minute <= 3; ++minute) {
    rig.restart(1min);
    const std::size_t ready =
        asks_statistics ? rig.counts("q").ready : rig.queue("q").receive().value().size();
    CHECK(ready == (minute == 3 ? 1 : 0));
  }
  CHECK(rig.warnings("clock") == 0);
}

TEST_CASE("S2 S30 rates refill while the node is closed") {
  RecurringProgram rig(GENERATE(RunEnd::close, RunEnd::kill));
  const RateLimit every_20s{.per_second_thousandths = 50, .burst = 10};
  const bool per_group = GENERATE(false, true);
  const Queue queue =
      rig.create("q", per_group ? QueueOptions{.group_rate = every_20s} : QueueOptions{.rate = every_20s});
  for (int i = 0; i < 30; ++i) queue.send("x", {.group_id = "g"}).value();
  REQUIRE(queue.receive_and_delete({.max_messages = 30}).value().size() == 10);
  for (int run = 0; run < 3; ++run) {
    rig.restart(1min);
    CHECK(rig.queue("q").receive_and_delete({.max_messages = 30}).value().size() == 3);
  }
}

TEST_CASE("S2 a session expires and a redrive advances while the node is closed") {
  RecurringProgram rig;
  const Queue queue = rig.create("q", {.dead_letter_queue = "dead"});
  for (int i = 0; i < 3; ++i) {
    queue.send("x").value();
    queue.receive().value().at(0).reject("bad").value();
  }
  rig.node->open_queue("dead").value().redrive({.rate = 1}).value();
  const SessionId session = rig.node->open_session({.idle = 90s}).value().id();
  rig.restart(1min);
  CHECK(rig.counts("q").ready == 2);
  rig.restart(1min);
  CHECK(rig.counts("q").ready == 3);
  CHECK(rig.node->open_session(session).error() == errc::session_expired);
}

TEST_CASE("S1 S2 a wrong clock at the start neither shortens nor prolongs a lease") {
  const Milliseconds error = GENERATE(as<Milliseconds>(), one_year, 1h, -1h, -one_year);
  RecurringProgram rig;
  rig.lease_one({.visibility_timeout = 150s});
  const SteadyTime deadline = rig.now() + 150s;
  rig.restart(1min, error);
  rig.restart(1min, -error);
  rig.expect_message_after(rig.time_until(deadline));
}

TEST_CASE("S2 after a reboot or a move, lease time advances only by what is certain") {
  RecurringProgram rig;
  rig.run_for(1h);
  rig.lease_one({.visibility_timeout = 5min});
  const SteadyTime deadline = rig.now() + 5min;
  rig.stop();
  rig.run_for(1min);
  Milliseconds left = 5min;
  SECTION("the uptime counts, whatever the wall clock says") {
    rig.clock_records()->reboot(rig.now() + -40s);
    rig.clock()->jump_wall(5h);
    left -= 40s;
  }
  SECTION("a machine with the same id has run for long") {
    rig.clock_records()->reboot(SteadyTime());
    left = rig.time_until(deadline) + 10s;
  }
  SECTION("another machine with a fast clock") {
    rig.clock_records()->move(SteadyTime());
    rig.clock()->jump_wall(5h);
  }
  SECTION("a restored backup") { rig.clock_records()->clear(); }
  rig.start();
  rig.expect_message_after(left);
}

TEST_CASE("S2 a record is not trusted beyond the stamps of a version that keeps none") {
  const port::ClockRecord record{
      .machine = 1, .boot = 1, .uptime = 0s, .stamps = {{0}, {1'000}}, .clock = {1'000}, .term = {}};
  port::ClockRecord now = record;
  now.uptime = 1h + 2s;
  // That version ran for a second, an hour after the record.
  const Stamps newest{LeaseTime() + 1s, record.clock + 1h + 1s};
  now.clock = record.clock + 1h + 2s;
  CHECK(node::downtime_since(newest, record, now).elapsed == 1s);
}

TEST_CASE("S2 without a boot id, lease time advances by what both clocks confirm") {
  const port::ClockRecord record{.uptime = 1h, .stamps = {{0}, {1'000}}, .clock = {1'000}, .term = {}};
  port::ClockRecord now = record;
  now.clock = record.clock + 5min;
  now.uptime = 1h + 1min;
  CHECK(node::downtime_since(record.stamps, record, now).elapsed == 1min);
  now.uptime = 2h;
  CHECK(node::downtime_since(record.stamps, record, now).elapsed == 5min - 10s);
  now.uptime = 1min;
  CHECK(node::downtime_since(record.stamps, record, now).elapsed == 0s);
}

TEST_CASE("S64 a start with the clock a year off expires nothing, and is logged") {
  const Milliseconds error = GENERATE(as<Milliseconds>(), one_year, -one_year);
  const auto durability = GENERATE(Durability::sync, Durability::interval);
  RecurringProgram rig(GENERATE(RunEnd::close, RunEnd::kill));
  rig.create("q", {.durability = durability, .sync_interval = 1ms, .retention = 14 * 24h})
      .send("before")
      .value();
  rig.restart(1min, error);
  rig.queue("q").send("meanwhile").value();
  rig.queue("q").send("delayed", {.delay = 150s}).value();
  const SteadyTime due = rig.now() + 150s;
  CHECK(rig.warnings(error > 0s ? "365d forward" : "365d back") == 1);
  rig.restart(1min);
  CHECK(rig.counts("q").ready == 2);
  CHECK(rig.observer()->times(NodeEvent::clock_suspect) == (error > 0s ? 2 : 0));
  rig.restart(1min, -error);
  CHECK(rig.queue("q").receive_and_delete({.max_messages = 10}).value().size() == 2);
  rig.expect_message_after(rig.time_until(due));
  CHECK(rig.observer()->times(NodeEvent::clock_suspect) == (error > 0s ? 2 : 0));
}

TEST_CASE("S64 a suspect clock stays so across a reboot, and a confirmed one stays confirmed") {
  RecurringProgram rig;
  rig.create("q", {.retention = 14 * 24h}).send("x").value();
  rig.restart(1min, one_year);
  rig.stop();
  rig.clock_records()->reboot(rig.now());
  rig.start();
  CHECK(rig.counts("q").ready == 1);
  rig.node->confirm_clock();
  rig.restart(1min);
  CHECK(rig.counts("q").expired == 1);
  CHECK(rig.observer()->times(NodeEvent::clock_suspect) == 2);
}

TEST_CASE("S64 a jump that nothing contradicts is accepted and logged") {
  RecurringProgram rig;
  rig.create("q", {.retention = 14 * 24h}).send("x").value();
  rig.restart(1min, 3h);
  rig.queue("q").send("y").value();
  CHECK(rig.warnings("3h forward") == 1);
  rig.stop();
  rig.clock_records()->reboot(rig.now());
  rig.run_for(20 * 24h);
  rig.start();
  CHECK(rig.counts("q").expired == 2);
  CHECK(rig.warnings("20d forward") == 1);
  CHECK(rig.observer()->times(NodeEvent::clock_suspect) == 0);
}

TEST_CASE("S2 a new leader counts the time since the last entry, and ends no lease early") {
  SimRig rig;
  const SteadyTime before = rig.now();
  rig.create("q", {.visibility_timeout = 12s}).send("x").value();
  REQUIRE(rig.queue("q").receive().value().size() == 1);
  rig.run_for(9s);
  rig.cut_power(rig.first);
  const Queue queue = rig.queue("q");
  REQUIRE(queue.receive({.wait = 1min}).value().size() == 1);
  const auto lasted = std::chrono::duration_cast<Milliseconds>(rig.now() - before);
  CHECK(lasted >= 11'760ms);  // a simulated clock may be 2 % fast
  CHECK(lasted <= 13s);
}

/// Leaves a directory whose wall time is ahead of the corrected clock.
void stamp_ahead(RecurringProgram& rig, Milliseconds error, const QueueOptions& options = {}) {
  rig.clock()->jump_wall(error);
  rig.node->confirm_clock();
  rig.create("q", options).send("x").value();
  rig.queue("q").receive_and_delete().value();
  rig.stop();
  rig.clock()->jump_wall(-error);
}

TEST_CASE("S4 new timers are on time after a fast clock was corrected") {
  const Milliseconds error = GENERATE(as<Milliseconds>(), one_year, 1h);
  const auto durability = GENERATE(Durability::sync, Durability::interval, Durability::memory);
  RecurringProgram rig;
  stamp_ahead(rig, error, {.durability = durability});
  if (GENERATE(false, true)) rig.clock_records()->clear();
  rig.start();
  const Queue queue = rig.queue("q");
  queue.send("next month", {.deliver_at = rig.calendar() + 30 * 24h}).value();
  queue.send("x", {.delay = 3s}).value();
  rig.expect_message_after(3s);
  queue.send("x", {.deliver_at = rig.calendar() + 4s}).value();
  rig.expect_message_after(4s);
  rig.node->transact(Transaction().send(queue, "x", {.deliver_at = rig.calendar() + 5s})).value();
  rig.expect_message_after(5s);
  queue.send("x").value();
  queue.receive().value().at(0).nack({.delay = 6s}).value();
  rig.expect_message_after(6s);
  rig.clock()->advance_to(rig.now() + (30 * 24h - 1min));
  rig.run_for(30s);
  CHECK(queue.statistics().value().delayed == 1);
  rig.run_for(15s);
  CHECK(queue.statistics().value().ready == 1);
}

TEST_CASE("S4 schedules, windows and reported times follow a clock that was corrected by a year") {
  RecurringProgram rig;
  stamp_ahead(rig, one_year + 5h + 7min + 11s);
  rig.start();
  const Queue queue = rig.queue("q");
  const auto is_about = [](ClockTime time, ClockTime wanted) {
    return std::chrono::abs(time - wanted) < 100ms;
  };
  queue.send("x", {.delay = 1s}).value();
  CHECK(is_about(queue.list().value().messages.at(0).due_at.value(), rig.calendar() + 1s));
  const Delivery delivery = queue.receive({.wait = 2s}).value().at(0);
  CHECK(is_about(delivery.sent_at(), rig.calendar() - 1s));
  delivery.erase().value();

  const auto next_minute = [&] { return std::chrono::floor<std::chrono::minutes>(rig.calendar()) + 1min; };
  queue.put_schedule("minutely", {.specification = "* * * * *"}).value();
  CHECK(is_about(queue.schedules().value().at(0).next.value(), next_minute()));
  for (int minute = 0; minute < 100; ++minute) {
    rig.run_for(next_minute() - 5s - rig.calendar());
    if (minute % 10 == 0) rig.restart(1s);
    rig.expect_message_after(std::chrono::duration_cast<Milliseconds>(next_minute() - rig.calendar()));
    rig.run_for(1s);
  }

  const auto opens = next_minute() + 2min;
  const auto from = opens - std::chrono::floor<std::chrono::days>(opens);
  rig.node->delete_queue("q").value();
  rig.create("q", {.windows = {{.zone = "UTC", .from = from, .to = from + 1min}}});
  rig.queue("q").send("x").value();
  rig.expect_message_after(std::chrono::duration_cast<Milliseconds>(opens - rig.calendar()));
}

}  // namespace
}  // namespace peerq::test
