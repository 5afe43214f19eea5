// Time across the runs of a node that is closed most of the time, and across wrong clocks (S2, S4, S64).
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <optional>
#include <string>

#include "node/shard/time/clock_keeper.hpp"
#include "peerq/peerq.hpp"
#include "peerq/testkit/cluster.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::testkit {
namespace {

using namespace std::chrono_literals;
using ClockTime = std::chrono::system_clock::time_point;

constexpr Milliseconds one_year = 365 * 24h;

enum class RunEnd : std::uint8_t { close, destroy, kill };

/// A program that opens the same directory repeatedly.
struct RecurringProgram {
  explicit RecurringProgram(RunEnd how = RunEnd::close) : end(how) { start(); }

  void start() {
    sim.boot();
    node = open_node(sim).value();
  }
  void stop() {
    sim.run_for(50ms);
    if (end == RunEnd::close) REQUIRE(node->close());
    if (end == RunEnd::kill) sim.kill();
    node.reset();
  }
  void restart(Milliseconds pause, Milliseconds clock_change = {}) {
    stop();
    sim.run_for(pause);
    sim.clock()->jump_wall(clock_change);
    start();
  }
  Queue queue() { return node->open_queue("q").value(); }
  ClockTime now() const { return ClockTime(Milliseconds(sim.clock()->wall().ms)); }
  Milliseconds time_until(SteadyTime time) const {
    return std::chrono::duration_cast<Milliseconds>(time - sim.clock()->steady());
  }
  void lease_one(const QueueOptions& options) {
    node->create_queue("q", options).value().send("x").value();
    REQUIRE(queue().receive().value().size() == 1);
  }
  /// Requires that the next message arrives after `time`, and deletes it.
  void expect_message_after(Milliseconds time) {
    const SteadyTime before = sim.clock()->steady();
    REQUIRE(queue().receive_and_delete({.wait = 10min}).value().size() == 1);
    const auto waited = std::chrono::duration_cast<Milliseconds>(sim.clock()->steady() - before);
    CHECK(waited >= time - 50ms);
    CHECK(waited <= time + 100ms);
  }
  std::ptrdiff_t warnings(const std::string& text) const {
    return std::ranges::count_if(sim.observer()->lines(LogLevel::warning),
                                 [&](const auto& line) { return line.find(text) != std::string::npos; });
  }

  Simulation sim;
  RunEnd end;
  std::optional<Node> node;
};

TEST_CASE("S2 the first call of a short run sees a lease end on time") {
  RecurringProgram program(GENERATE(RunEnd::close, RunEnd::destroy, RunEnd::kill));
  const auto durability = GENERATE(Durability::sync, Durability::interval);
  const bool asks_statistics = GENERATE(false, true);
  program.lease_one({.durability = durability, .sync_interval = 1ms, .visibility_timeout = 150s});
  for (int minute = 1; minute <= 3; ++minute) {
    program.restart(1min);
    const std::size_t ready = asks_statistics ? program.queue().statistics().value().ready
                                              : program.queue().receive().value().size();
    CHECK(ready == (minute == 3 ? 1 : 0));
  }
  CHECK(program.warnings("clock") == 0);
}

TEST_CASE("S2 S30 rates refill while the node is closed") {
  RecurringProgram program(GENERATE(RunEnd::close, RunEnd::kill));
  const RateLimit every_20s{.per_second_thousandths = 50, .burst = 10};
  const bool per_group = GENERATE(false, true);
  const Queue queue = program.node
                          ->create_queue("q", per_group ? QueueOptions{.group_rate = every_20s}
                                                        : QueueOptions{.rate = every_20s})
                          .value();
  for (int i = 0; i < 30; ++i) queue.send("x", {.group_id = "g"}).value();
  REQUIRE(queue.receive_and_delete({.max_messages = 30}).value().size() == 10);
  for (int run = 0; run < 3; ++run) {
    program.restart(1min);
    CHECK(program.queue().receive_and_delete({.max_messages = 30}).value().size() == 3);
  }
}

TEST_CASE("S2 a session expires and a redrive advances while the node is closed") {
  RecurringProgram program;
  const Queue queue = program.node->create_queue("q", {.dead_letter_queue = "dead"}).value();
  for (int i = 0; i < 3; ++i) {
    queue.send("x").value();
    queue.receive().value().at(0).reject("bad").value();
  }
  program.node->open_queue("dead").value().redrive({.rate = 1}).value();
  const SessionId session = program.node->open_session({.idle = 90s}).value().id();
  program.restart(1min);
  CHECK(program.queue().statistics().value().ready == 2);
  program.restart(1min);
  CHECK(program.queue().statistics().value().ready == 3);
  CHECK(program.node->open_session(session).error() == errc::session_expired);
}

TEST_CASE("S1 S2 a wrong clock at the start neither shortens nor prolongs a lease") {
  const Milliseconds error = GENERATE(as<Milliseconds>(), one_year, 1h, -1h, -one_year);
  RecurringProgram program;
  program.lease_one({.visibility_timeout = 150s});
  const SteadyTime deadline = program.sim.clock()->steady() + 150s;
  program.restart(1min, error);
  program.restart(1min, -error);
  program.expect_message_after(program.time_until(deadline));
}

TEST_CASE("S2 after a reboot or a move, lease time advances only by what is certain") {
  RecurringProgram program;
  program.sim.run_for(1h);
  program.lease_one({.visibility_timeout = 5min});
  const SteadyTime deadline = program.sim.clock()->steady() + 5min;
  program.stop();
  program.sim.run_for(1min);
  Milliseconds left = 5min;
  SECTION("the uptime counts, whatever the wall clock says") {
    program.sim.clock_records()->reboot(program.sim.clock()->steady() + -40s);
    program.sim.clock()->jump_wall(5h);
    left -= 40s;
  }
  SECTION("a machine with the same id has run for long") {
    program.sim.clock_records()->reboot(SteadyTime());
    left = program.time_until(deadline) + 10s;
  }
  SECTION("another machine with a fast clock") {
    program.sim.clock_records()->move(SteadyTime());
    program.sim.clock()->jump_wall(5h);
  }
  SECTION("a restored backup") { program.sim.clock_records()->clear(); }
  program.start();
  program.expect_message_after(left);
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
  RecurringProgram program(GENERATE(RunEnd::close, RunEnd::kill));
  program.node->create_queue("q", {.durability = durability, .sync_interval = 1ms, .retention = 14 * 24h})
      .value()
      .send("before")
      .value();
  program.restart(1min, error);
  program.queue().send("meanwhile").value();
  program.queue().send("delayed", {.delay = 150s}).value();
  const SteadyTime due = program.sim.clock()->steady() + 150s;
  CHECK(program.warnings(error > 0s ? "365d forward" : "365d back") == 1);
  program.restart(1min);
  CHECK(program.queue().statistics().value().ready == 2);
  CHECK(program.sim.observer()->times(NodeEvent::clock_suspect) == (error > 0s ? 2 : 0));
  program.restart(1min, -error);
  CHECK(program.queue().receive_and_delete({.max_messages = 10}).value().size() == 2);
  program.expect_message_after(program.time_until(due));
  CHECK(program.sim.observer()->times(NodeEvent::clock_suspect) == (error > 0s ? 2 : 0));
}

TEST_CASE("S64 a suspect clock stays so across a reboot, and a confirmed one stays confirmed") {
  RecurringProgram program;
  program.node->create_queue("q", {.retention = 14 * 24h}).value().send("x").value();
  program.restart(1min, one_year);
  program.stop();
  program.sim.clock_records()->reboot(program.sim.clock()->steady());
  program.start();
  CHECK(program.queue().statistics().value().ready == 1);
  program.node->confirm_clock();
  program.restart(1min);
  CHECK(program.queue().statistics().value().expired == 1);
  CHECK(program.sim.observer()->times(NodeEvent::clock_suspect) == 2);
}

TEST_CASE("S64 a jump that nothing contradicts is accepted and logged") {
  RecurringProgram program;
  program.node->create_queue("q", {.retention = 14 * 24h}).value().send("x").value();
  program.restart(1min, 3h);
  program.queue().send("y").value();
  CHECK(program.warnings("3h forward") == 1);
  program.stop();
  program.sim.clock_records()->reboot(program.sim.clock()->steady());
  program.sim.run_for(20 * 24h);
  program.start();
  CHECK(program.queue().statistics().value().expired == 2);
  CHECK(program.warnings("20d forward") == 1);
  CHECK(program.sim.observer()->times(NodeEvent::clock_suspect) == 0);
}

TEST_CASE("S2 a new leader counts the time since the last entry, and ends no lease early") {
  SimCluster cluster;
  for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
  const std::size_t first = cluster.leader().value();
  const SteadyTime before = cluster.scheduler().now();
  {
    const Queue queue = cluster.node(first).create_queue("q", {.visibility_timeout = 12s}).value();
    queue.send("x").value();
    REQUIRE(queue.receive().value().size() == 1);
  }
  cluster.scheduler().run_for(9s);
  cluster.cut_power(first);
  const Queue queue = cluster.node(cluster.leader().value()).open_queue("q").value();
  REQUIRE(queue.receive({.wait = 1min}).value().size() == 1);
  const auto lasted = std::chrono::duration_cast<Milliseconds>(cluster.scheduler().now() - before);
  CHECK(lasted >= 11'760ms);  // a simulated clock may be 2 % fast
  CHECK(lasted <= 13s);
}

/// Leaves a directory whose wall time is ahead of the corrected clock.
void stamp_ahead(RecurringProgram& program, Milliseconds error, const QueueOptions& options = {}) {
  program.sim.clock()->jump_wall(error);
  program.node->confirm_clock();
  program.node->create_queue("q", options).value().send("x").value();
  program.queue().receive_and_delete().value();
  program.stop();
  program.sim.clock()->jump_wall(-error);
}

TEST_CASE("S4 new timers are on time after a fast clock was corrected") {
  const Milliseconds error = GENERATE(as<Milliseconds>(), one_year, 1h);
  const auto durability = GENERATE(Durability::sync, Durability::interval, Durability::memory);
  RecurringProgram program;
  stamp_ahead(program, error, {.durability = durability});
  if (GENERATE(false, true)) program.sim.clock_records()->clear();
  program.start();
  const Queue queue = program.queue();
  queue.send("next month", {.deliver_at = program.now() + 30 * 24h}).value();
  queue.send("x", {.delay = 3s}).value();
  program.expect_message_after(3s);
  queue.send("x", {.deliver_at = program.now() + 4s}).value();
  program.expect_message_after(4s);
  program.node->transact(Transaction().send(queue, "x", {.deliver_at = program.now() + 5s})).value();
  program.expect_message_after(5s);
  queue.send("x").value();
  queue.receive().value().at(0).nack({.delay = 6s}).value();
  program.expect_message_after(6s);
  program.sim.clock()->advance_to(program.sim.clock()->steady() + (30 * 24h - 1min));
  program.sim.run_for(30s);
  CHECK(queue.statistics().value().delayed == 1);
  program.sim.run_for(15s);
  CHECK(queue.statistics().value().ready == 1);
}

TEST_CASE("S4 schedules, windows and reported times follow a clock that was corrected by a year") {
  RecurringProgram program;
  stamp_ahead(program, one_year + 5h + 7min + 11s);
  program.start();
  const Queue queue = program.queue();
  const auto is_about = [](ClockTime time, ClockTime wanted) {
    return std::chrono::abs(time - wanted) < 100ms;
  };
  queue.send("x", {.delay = 1s}).value();
  CHECK(is_about(queue.list().value().messages.at(0).due_at.value(), program.now() + 1s));
  const Delivery delivery = queue.receive({.wait = 2s}).value().at(0);
  CHECK(is_about(delivery.sent_at(), program.now() - 1s));
  delivery.erase().value();

  const auto next_minute = [&] { return std::chrono::floor<std::chrono::minutes>(program.now()) + 1min; };
  queue.put_schedule("minutely", {.specification = "* * * * *"}).value();
  CHECK(is_about(queue.schedules().value().at(0).next.value(), next_minute()));
  for (int minute = 0; minute < 100; ++minute) {
    program.sim.run_for(next_minute() - 5s - program.now());
    if (minute % 10 == 0) program.restart(1s);
    program.expect_message_after(std::chrono::duration_cast<Milliseconds>(next_minute() - program.now()));
    program.sim.run_for(1s);
  }

  const auto opens = next_minute() + 2min;
  const auto from = opens - std::chrono::floor<std::chrono::days>(opens);
  program.node->delete_queue("q").value();
  program.node->create_queue("q", {.windows = {{.zone = "UTC", .from = from, .to = from + 1min}}}).value();
  program.queue().send("x").value();
  program.expect_message_after(std::chrono::duration_cast<Milliseconds>(opens - program.now()));
}

}  // namespace
}  // namespace peerq::testkit
