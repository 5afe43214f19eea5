// State after a process is killed: leases continue, waiters are forgotten (S2, S19, S71, S81), and schedules
// catch up (S4, S79).
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <vector>

#include "peerq/peerq.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::testkit {
namespace {

using namespace std::chrono_literals;

/// Opens the node again after its process was killed and `outage` has passed.
Node open_later(Simulation& sim, std::chrono::seconds outage) {
  sim.run_for(outage);
  sim.boot();
  return open_node(sim).value();
}

/// One run in which a message is leased for a minute. The given time passes before the kill.
void lease_and_die(Simulation& sim, std::chrono::seconds used, bool cuts_power) {
  auto node = open_node(sim).value();
  auto queue = node.create_queue("q", {.visibility_timeout = 60s}).value();
  queue.send("x").value();
  REQUIRE(queue.receive().value().size() == 1);
  sim.run_for(used);
  if (cuts_power) {
    sim.cut_power();
  } else {
    sim.kill();
  }
}

TEST_CASE("S2 a lease ends on time after a kill, and at most 10 s and the outage later after a power cut") {
  const bool cuts_power = GENERATE(false, true);
  const auto used = GENERATE(1s, 9s, 11s, 35s, 54s);
  Simulation sim;
  lease_and_die(sim, used, cuts_power);
  auto node = open_later(sim, 5s);
  auto queue = node.open_queue("q").value();
  CHECK(queue.statistics().value().in_flight == 1);
  const SteadyTime before = sim.clock()->steady();
  REQUIRE(queue.receive({.wait = 10min}).value().size() == 1);
  const auto lasted = used + 5s + (sim.clock()->steady() - before);
  INFO("the lease lasted " << std::chrono::duration_cast<Milliseconds>(lasted).count() << " ms");
  CHECK(lasted >= 60s - 100ms);
  CHECK(lasted <= 60s + (cuts_power ? 10s + 5s : 0s) + 100ms);
}

TEST_CASE("S19 the lease of a delivered message survives a power cut at the moment of delivery") {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    Simulation sim({.seed = seed});
    {
      auto node = open_node(sim).value();
      auto queue = node.create_queue("q").value();
      queue.send("x").value();
      bool served = false;
      queue.receive_async({.wait = 1min}, [&](const Result<std::vector<Delivery>>&) { served = true; });
      while (!served) sim.run_for(1us);
      sim.cut_power();
    }
    auto node = open_later(sim, 1s);
    CHECK(node.open_queue("q").value().statistics().value().in_flight == 1);
  }
}

TEST_CASE("S71 the lease of a killed process expires at its deadline and counts as a receive") {
  Simulation sim;
  bool served = false;
  {
    auto node = open_node(sim).value();
    auto queue = node.create_queue("q", {.visibility_timeout = 30s}).value();
    queue.receive_async({.wait = 10min}, [&](const Result<std::vector<Delivery>>&) { served = true; });
    sim.run_for(1s);
    queue.send("for the one who waits").value();
    sim.run_for(1s);
    REQUIRE(served);
    sim.kill();
  }
  auto node = open_later(sim, 1s);
  auto queue = node.open_queue("q").value();
  CHECK(queue.receive().value().empty());
  const SteadyTime before = sim.clock()->steady();
  const auto again = queue.receive({.wait = 10min}).value();
  REQUIRE(again.size() == 1);
  CHECK(sim.clock()->steady() - before >= 27900ms);
  CHECK(again[0].receive_count() == 2);
  CHECK(again[0].attempt() == 2);
}

TEST_CASE("S4 S79 a schedule that runs every second resumes immediately after a week of downtime") {
  const auto missed = GENERATE(MissedRuns::one, MissedRuns::none);
  Simulation sim;
  ScheduleSummary before;
  {
    auto node = open_node(sim).value();
    auto queue = node.create_queue("q").value();
    queue.put_schedule("ticks", {.specification = "every 1s", .missed = missed}).value();
    sim.run_for(3500ms);
    before = queue.schedules().value().at(0);
    REQUIRE(before.sent == 3);
    sim.kill();
  }
  auto node = open_later(sim, 7 * 24h);
  auto queue = node.open_queue("q").value();
  sim.run_for(2s);
  const ScheduleSummary after = queue.schedules().value().at(0);
  const std::chrono::system_clock::time_point now(std::chrono::milliseconds(sim.clock()->wall().ms));
  CHECK(after.next.value() > now);
  CHECK(after.next.value() <= now + 1s);
  // Each run was sent or counted, once; those of the last 10 s were on time.
  const auto runs = static_cast<std::uint64_t>((after.next.value() - before.next.value()) / 1s);
  CHECK(runs >= 7 * 24 * 3600);
  CHECK(after.sent + after.missed_runs == before.sent + runs);
  const std::uint64_t sent = after.sent - before.sent - (missed == MissedRuns::one ? 1 : 0);
  CHECK(sent >= 10);
  CHECK(sent <= 13);
  CHECK(queue.statistics().value().sent == after.sent);
}

TEST_CASE("S81 waiting receivers and senders do not survive a restart") {
  Simulation sim;
  int ends = 0;
  const auto count = [&](const auto&) { ++ends; };
  {
    auto node = open_node(sim).value();
    auto full = node.create_queue("full", {.max_messages = 1, .overflow = Overflow::block}).value();
    auto empty = node.create_queue("empty").value();
    full.send("first").value();
    full.send_async("waits", {.timeout = 10min}, count);
    empty.receive_async({.wait = 10min}, count);
    sim.run_for(5s);
    CHECK(ends == 0);
    sim.kill();
  }
  auto node = open_later(sim, 1s);
  auto full = node.open_queue("full").value();
  auto empty = node.open_queue("empty").value();
  REQUIRE(full.receive_and_delete().value().size() == 1);
  empty.send("for nobody").value();
  sim.run_for(5s);
  CHECK(full.statistics().value().sent == 1);
  CHECK(full.statistics().value().ready == 0);
  CHECK(empty.statistics().value().ready == 1);
}

}  // namespace
}  // namespace peerq::testkit
