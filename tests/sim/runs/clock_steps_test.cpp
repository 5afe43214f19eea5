// Every cell of the table of clock steps in docs/rules/README.md, "Clocks", and sequences of steps (S4, S64,
// S91).
#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "peerq/peerq.hpp"
#include "sim/node_rig.hpp"

namespace peerq::test::clock_steps {
namespace {

using TimePoint = std::chrono::system_clock::time_point;

/// No step is a whole number of days, which would hide a stale plan of a daily schedule.
constexpr Milliseconds some_hours = 3h + 7min;
constexpr Milliseconds some_days = 3 * 24h + some_hours;
constexpr Milliseconds over_a_year = 365 * 24h + some_hours;

/// What the node does when the clock steps. `off` includes a reboot.
enum class During : std::uint8_t { running, paused, closed, off };
/// What follows the step. The clock was wrong if it is `corrected`, and right otherwise.
enum class Sequel : std::uint8_t { rebooted, confirmed, record_deleted, corrected };

TimePoint time_of(const port::Clock& clock) { return TimePoint(Milliseconds(clock.wall().ms)); }
TimePoint next_night(TimePoint now) { return std::chrono::floor<std::chrono::days>(now - 3h) + 27h; }
bool is_near(TimePoint time, TimePoint wanted) { return std::chrono::abs(time - wanted) < 2s; }

struct Device : NodeRig {
  explicit Device(bool starts_in_1970 = false) : NodeRig(SimRig::stopped) {
    if (starts_in_1970) clock()->jump_wall(1min - Milliseconds(clock()->wall().ms));
    start();
  }

  /// Both clocks advance while the node does not run.
  void suspend(std::chrono::nanoseconds time) { clock()->advance_to(now() + time); }
  void step(Milliseconds by, During during = During::running) {
    if (during == During::closed || during == During::off) close();
    if (during == During::off) clock_records()->reboot(now());
    if (during == During::paused) suspend(1s);
    clock()->jump_wall(by);
    if (!node) start();
  }
  void follow_up(Sequel sequel, Milliseconds last_step = {}) {
    if (sequel == Sequel::rebooted) step(0s, During::off);
    if (sequel == Sequel::confirmed) node->confirm_clock();
    if (sequel == Sequel::corrected) step(-last_step);
    if (sequel == Sequel::record_deleted) {
      close();
      clock_records()->clear();
      start();
    }
    run_for(500ms);
  }
  TimePoint calendar() const { return time_of(*clock()); }
};

/// One queue for each kind of timer. All timers last a minute.
void set_timers(Device& device, const std::string& age) {
  device.create(age + ".delay").send("x", {.delay = 1min}).value();
  device.create(age + ".deliver_at").send("x", {.deliver_at = device.calendar() + 1min}).value();
  device.create(age + ".expiry.own").send("x", {.time_to_live = 1min}).value();
  device.create(age + ".expiry.queue", {.retention = 1min}).send("x").value();
  device.create(age + ".interval").put_schedule("s", {.specification = "every 1m"}).value();
  device.create(age + ".cron").put_schedule("s", {.specification = "0 3 * * *"}).value();
  device.create(age + ".lease", {.visibility_timeout = 1min}).send("x").value();
  REQUIRE(device.queue(age + ".lease").receive().value().size() == 1);
}

/// A row of the table, in seconds from the step until a timer ends. The sequel comes after 20 s.
struct TableRow {
  int old_timers = 60;
  int new_delays = 60;
  int other_new_timers = 60;
  /// The messages that make up for the nights that the step has skipped.
  std::uint64_t catch_up_runs = 0;
  bool is_suspect = false;
};

TableRow row_for(Milliseconds step, During during, Sequel sequel) {
  const bool is_wrong = sequel == Sequel::corrected;
  if (step < -24h) return {};
  if (step < 0s) return is_wrong ? TableRow{60, 30, 60} : TableRow{120, 60, 120};
  if (step <= 24h) return is_wrong ? TableRow{0, 100, 100} : TableRow{0, 60, 60};
  if (during == During::off) return {.old_timers = 0, .catch_up_runs = 1};
  if (is_wrong || sequel == Sequel::rebooted) return {.is_suspect = true};
  return {.old_timers = 20, .catch_up_runs = 1, .is_suspect = true};
}

void check_timers_at(Device& device, const TableRow& row, int second) {
  std::map<std::string, int> ends{{"old.lease", 60}, {"new.lease", 60}};
  for (const std::string kind : {"delay", "deliver_at", "expiry.own", "expiry.queue", "interval"}) {
    ends["old." + kind] = row.old_timers;
    ends["new." + kind] = kind.starts_with("del") ? row.new_delays : row.other_new_timers;
  }
  for (const auto& timer : ends) {
    CAPTURE(timer.first, second);
    const QueueStatistics counts = device.counts(timer.first);
    const bool expires = timer.first.contains("expiry");
    CHECK(((expires ? counts.expired : counts.ready) > 0) == (second > timer.second));
  }
}

/// `early`: by how much the run precedes its hour.
void check_next_night(Device& device, std::uint64_t catch_up_runs, std::chrono::nanoseconds early) {
  const TimePoint night = next_night(device.calendar());
  for (const char* name : {"old.cron", "new.cron"})
    CHECK(is_near(device.queue(name).schedules().value().at(0).next.value(), night));
  device.suspend(night - early - 8s - device.calendar());
  for (const std::uint64_t runs : {0U, 1U}) {
    device.run_for(runs == 0 ? 3s : 10s);
    CHECK(device.counts("old.cron").ready == runs + catch_up_runs);
    CHECK(device.counts("new.cron").ready == runs);
  }
}

TEST_CASE("S4 S64 S91 each step of the clock has the effect that the manual's table states") {
  const Milliseconds step = GENERATE(as<Milliseconds>(), some_hours, some_days, -some_hours, -some_days);
  const During during = GENERATE(During::running, During::paused, During::closed, During::off);
  const Sequel sequel =
      GENERATE(Sequel::rebooted, Sequel::confirmed, Sequel::record_deleted, Sequel::corrected);
  CAPTURE(step / 1h, during, sequel);
  const TableRow row = row_for(step, during, sequel);
  Device device;
  set_timers(device, "old");
  device.step(step, during);
  const SteadyTime stepped = device.now();
  set_timers(device, "new");
  CHECK((device.observer()->times(NodeEvent::clock_suspect) == 1) == row.is_suspect);
  for (const int second : {4, 19, 26, 34, 56, 64, 95, 105, 115, 125}) {
    device.run_for(stepped + second * 1s - device.now());
    check_timers_at(device, row, second);
    if (second != 19) continue;
    device.queue("new.lease").kick_all().value();  // a reboot continues from the last entry
    device.follow_up(sequel, step);
  }
  // Only in this case is wall time still ahead at 03:00. It has lost half of the time since the correction.
  const bool is_ahead = step == some_hours && sequel == Sequel::corrected;
  const TimePoint corrected = device.calendar() - (125s - 19s);
  const auto early = 2 * step - (next_night(corrected) - corrected);
  check_next_night(device, row.catch_up_runs, is_ahead ? early : 0ns);
}

TEST_CASE("S64 a confirmation expires the overdue messages from before the step, and no later one") {
  const Sequel sequel = GENERATE(Sequel::confirmed, Sequel::record_deleted);
  Device device;
  device.create("q", {.durability = GENERATE(Durability::sync, Durability::interval), .retention = 48h});
  const std::vector<Message> hundred(100, Message{.body = "x"});
  for (int i = 0; i < 15; ++i) device.queue("q").send_each(hundred).value();  // more than one entry handles
  device.step(some_days);
  device.queue("q").send_each(hundred).value();
  const MessageId first = device.queue("q").send("x", {.deduplication_id = "once"}).value().id;
  device.follow_up(sequel);
  CHECK(device.counts("q").expired == 1'500);
  CHECK(device.queue("q").send("x", {.deduplication_id = "once"}).value().id == first);
  device.step(48h - 1min, During::off);
  CHECK(device.counts("q").ready == 101);
  device.run_for(1min);
  CHECK(device.counts("q").ready == 0);
  CHECK(device.observer()->times(NodeEvent::clock_suspect) == 1);
}

TEST_CASE("S64 a confirmation gives each message the age that it has by the clock, after several steps") {
  const bool boots_in_1970 = GENERATE(false, true);
  Device device;
  device.create("q", {.retention = 8 * 24h});
  std::vector<TimePoint> sent;
  for (int boot = 0; boot < 3; ++boot) {
    sent.push_back(device.calendar());
    device.queue("q").send("x").value();
    const Milliseconds lost = boots_in_1970 ? Milliseconds(device.clock()->wall().ms) : 0ms;
    device.step(-lost, During::off);
    device.run_for(2s);
    device.step(lost + some_days);
  }
  CHECK(device.counts("q").ready == 3);
  device.node->confirm_clock();
  device.step(0s, During::closed);
  device.follow_up(Sequel::confirmed);
  const auto left = device.queue("q").list().value().messages;
  REQUIRE(left.size() == 2);
  CHECK(is_near(left[0].sent_at, sent[1]));
  CHECK(is_near(left[1].sent_at, sent[2]));
}

TEST_CASE("S64 a confirmation ages a message in any state, but keeps a delay that was set after the step") {
  Device device;
  const QueueType type = GENERATE(QueueType::standard, QueueType::fifo);
  const Queue queue = device.create("q", {.type = type, .retention = 48h, .poison = Poison::skip});
  for (const char* group : {"leased", "released", "parked", "nacked"})
    queue.send(group, {.time_to_live = 30 * 24h, .group_id = group, .deduplication_id = group}).value();
  const auto held = queue.receive({.max_messages = 4}).value();
  held.at(1).release().value();
  held.at(2).reject("bad").value();
  device.step(some_days);
  held.at(3).nack({.delay = 10s}).value();
  device.follow_up(Sequel::confirmed);
  CHECK(device.counts("q").expired == 2);
  CHECK(queue.receive({.wait = 8s}).value().empty());
  held.at(0).release().value();
  CHECK(device.counts("q").expired == 3);
  CHECK(queue.receive({.wait = 3s}).value().size() == 1);
}

TEST_CASE("S64 a clock that was a year ahead expires nothing, whenever it is corrected") {
  Device device;
  device.create("q", {.retention = 48h}).send("before").value();
  device.step(over_a_year);
  device.queue("q").send("meanwhile").value();
  device.step(-1h, During::off);
  device.step(1h - over_a_year, GENERATE(During::running, During::closed, During::off));
  device.follow_up(GENERATE(Sequel::confirmed, Sequel::record_deleted));
  CHECK(device.counts("q").ready == 2);
  device.step(49h, During::off);
  CHECK(device.counts("q").expired == 2);
}

TEST_CASE("S64 windows and reported times follow a step forward at once, also after a reboot") {
  Device device;
  const auto durability = GENERATE(Durability::sync, Durability::interval, Durability::memory);
  device.create("night", {.durability = durability, .windows = {{.zone = "UTC", .from = 1h, .to = 2h}}});
  device.step(some_days);  // from 22:13 to 01:20
  for (const char* name : {"first", "second"}) {
    device.queue("night").send("x", {.deliver_at = device.calendar()}).value();
    const auto got = device.queue("night").receive_and_delete({.wait = 1s}).value();
    REQUIRE(got.size() == 1);
    CHECK(is_near(got[0].sent_at(), device.calendar()));
    device.create(name).send("x", {.delay = 0s}).value();
    CHECK(device.counts(name).ready == 1);
    CHECK(is_near(device.node->describe_queue(name).value().created, device.calendar()));
    device.follow_up(Sequel::rebooted);
  }
}

TEST_CASE("S64 a confirmation ages a memory queue, and a move to another shard keeps the time of the send") {
  Device device;
  device.create("dead");
  device.create("q", {.durability = Durability::memory, .retention = 48h, .dead_letter_queue = "dead"});
  const TimePoint sent = device.calendar();
  device.queue("q").send("old").value();
  device.step(some_days);
  device.queue("q").send("new").value();
  device.follow_up(Sequel::confirmed);
  CHECK(device.counts("q").ready == 1);
  CHECK(is_near(device.queue("dead").receive().value().at(0).sent_at(), sent));
}

TEST_CASE("S91 a schedule that was set in 1970 runs at its hour once the clock is set") {
  Device device(true);
  device.create("q").put_schedule("s", {.specification = "0 3 * * *"}).value();
  device.step(56 * over_a_year, GENERATE(During::running, During::closed));
  device.run_for(2s);
  for (std::uint64_t night = 0; night < limits::schedule_runs + 2; ++night) {
    device.suspend(next_night(device.calendar()) - 2s - device.calendar());
    device.run_for(1s);
    REQUIRE(device.counts("q").ready == night);
    device.run_for(2s);
    REQUIRE(device.counts("q").ready == night + 1);
  }
}

TEST_CASE("S79 S91 a device that boots in 1970 makes up for exactly the run that it has missed") {
  const Milliseconds outage = GENERATE(as<Milliseconds>(), 4h, 5h);  // from 22:13
  Device device;
  device.create("q").put_schedule("s", {.specification = "0 3 * * *"}).value();
  const Milliseconds lost(device.clock()->wall().ms);
  device.step(-lost, During::off);
  device.run_for(30s);
  device.step(lost + outage);
  device.run_for(2s);
  CHECK(device.counts("q").ready == (outage == 5h ? 1 : 0));
}

TEST_CASE("S79 S91 a small step back repeats no run, also after a large step") {
  Device device;
  device.create("q").put_schedule("s", {.specification = "0 3 * * *"}).value();
  device.step(GENERATE(as<Milliseconds>(), some_days, -some_days));
  device.run_for(2s);
  device.suspend(next_night(device.calendar()) - device.calendar());
  device.run_for(5s);
  REQUIRE(device.counts("q").ready == 1);
  device.step(-1min);
  device.run_for(3min);
  CHECK(device.counts("q").ready == 1);
}

TEST_CASE("S64 a new leader knows of a step that all clocks of the cluster have made") {
  SimRig rig;
  rig.create("q", {.retention = 48h}).send("old").value();
  rig.run_for(3s);
  rig.scheduler().clock().jump_wall(some_days);
  rig.run_for(3s);
  rig.queue("q").send("new", {.deliver_at = time_of(rig.scheduler().clock())}).value();
  rig.cut_power(rig.await_leader());
  rig.run_for(5s);
  CHECK(rig.counts("q").ready == 2);
  rig.leading().confirm_clock();
  rig.run_for(1s);
  CHECK(receive_bodies(rig.queue("q")) == Bodies{"new"});
}

}  // namespace
}  // namespace peerq::test::clock_steps
