// Group commit for callers that wait for each answer: the delay alone, and in a node in virtual time.

#include "node/shard/intake/commit_delay.hpp"

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

#include "peerq/testkit/node.hpp"

namespace peerq::node {
namespace {

using namespace std::chrono_literals;

struct DelayRig {
  explicit DelayRig(std::chrono::nanoseconds commit_time = 200us) { delay.note_latency(commit_time, false); }

  /// Builds an entry, which answers so many callers.
  void answer(std::size_t callers) {
    delay.note_proposed();
    delay.note_answered(callers);
    delay.end_step(now);
  }
  /// Returns whether the entry waits after this request.
  bool arrive(std::chrono::nanoseconds after = 10us) {
    now = now + after;
    delay.note_arrival(now);
    return delay.holds(now);
  }
  /// Of two callers, one comes back. Returns whether the entry has waited for the other.
  bool waits_without_success() {
    answer(2);
    const bool waits = arrive();
    now = now + 1s;
    CHECK_FALSE(delay.holds(now));
    return waits;
  }

  CommitDelay delay;
  SteadyTime now = SteadyTime() + 1s;
};

TEST_CASE("commit delay: an entry waits until the answered callers are back") {
  DelayRig rig;
  for (const std::size_t callers : {1U, 8U, 3U}) {
    rig.answer(callers);
    for (std::size_t i = 1; i <= callers; ++i) CHECK(rig.arrive() == (i < callers));
    CHECK(rig.delay.next_deadline(rig.now) == SteadyTime::never());
  }
}

TEST_CASE("commit delay: a gap of three quarters of a commit ends the wait") {
  DelayRig rig;
  rig.answer(8);
  REQUIRE(rig.arrive());
  CHECK(rig.delay.next_deadline(rig.now) == rig.now + 150us);
  CHECK(rig.delay.holds(rig.now + (150us - 1ns)));
  CHECK_FALSE(rig.delay.holds(rig.now + 150us));
}

TEST_CASE("commit delay: the wait ends after three commit times, or after 1 ms on a slow disk") {
  const auto longest_wait = [](std::chrono::nanoseconds commit_time) {
    DelayRig rig(commit_time);
    const SteadyTime start = rig.now;
    rig.answer(1'000);
    while (rig.arrive()) {
    }
    return rig.now - start;
  };
  CHECK(longest_wait(200us) == 600us);
  CHECK(longest_wait(2ms) == CommitDelay::delay_max);
}

TEST_CASE("commit delay: each failed wait doubles the entries that do not wait, and success resets that") {
  DelayRig rig;
  const auto pause = [&rig] {
    std::size_t entries = 0;
    while (entries < 1'000 && !rig.waits_without_success()) ++entries;
    return entries;
  };
  for (const std::size_t entries : {0U, 1U, 3U, 7U, 15U, 31U, 63U, 127U, 255U, 255U})
    CHECK(pause() == entries);
  for (int i = 0; i < 270; ++i) {
    rig.answer(2);
    rig.arrive();
    rig.arrive();
  }
  for (const std::size_t entries : {0U, 1U}) CHECK(pause() == entries);
}

TEST_CASE("commit delay: a wait has failed if sends keep arriving during its commit") {
  const bool is_send = GENERATE(true, false);
  DelayRig rig;
  rig.answer(2);
  REQUIRE(rig.arrive());
  REQUIRE_FALSE(rig.arrive());
  rig.delay.note_proposed();
  rig.delay.note_arrival(rig.now, is_send);
  rig.delay.note_answered(2);
  rig.delay.end_step(rig.now);
  CHECK(rig.arrive() == !is_send);
}

TEST_CASE("commit delay: the commit time falls quickly, rises slowly, and ignores slow commits under load") {
  CommitDelay delay;
  delay.note_latency(400us, false);
  delay.note_latency(1s, true);
  CHECK(delay.commit_time() == 400us);
  delay.note_latency(80us, true);
  CHECK(delay.commit_time() == 320us);
  delay.note_latency(1s, false);
  CHECK(delay.commit_time() == 330us);
}

/// Senders on a node whose syncs take `sync`.
struct TimedSenders {
  explicit TimedSenders(Microseconds sync) : simulation({.disk = {.log_sync = {sync, sync}}}) {}
  ~TimedSenders() { CHECK(node.close()); }

  /// With `repeats`, the sender is back within 100 us of each answer, like a thread that has to be woken.
  void send(bool repeats) {
    const auto answer = [this, repeats, start = simulation.scheduler().now()](const Result<Sent>& sent) {
      if (!sent) return;
      testkit::SimScheduler& scheduler = simulation.scheduler();
      latencies.push_back(scheduler.now() - start);
      if (repeats) scheduler.after(scheduler.draw({20us, 100us}), [this] { send(true); });
    };
    queue.send_async(body, {}, answer, RunOn::any_thread);
  }
  std::uint64_t commits() const { return simulation.observer()->counter("log.commits"); }

  std::string body = "x";
  std::vector<std::chrono::nanoseconds> latencies;
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  Queue queue = node.create_queue("q").value();
};

/// The most that the simulated executor adds to a commit.
constexpr auto executor_delay_max = 100us;

TEST_CASE("senders that wait for each answer all share one commit") {
  const std::size_t senders = GENERATE(3U, 8U, 24U);
  const Microseconds sync = GENERATE(200us, 2'000us);
  CAPTURE(senders, sync.count());
  TimedSenders test(sync);
  for (std::size_t i = 0; i < senders; ++i)
    test.simulation.scheduler().after(sync * i / senders, [&test] { test.send(true); });
  const std::uint64_t before = test.commits();
  test.simulation.run_for(150 * sync);
  REQUIRE(test.commits() - before >= 75);
  // Two groups that take turns would reach half.
  CHECK(test.latencies.size() * 10 >= (test.commits() - before) * senders * 9);
}

TEST_CASE("senders whose messages fill several entries share one commit too") {
  constexpr std::size_t senders = 8;
  TimedSenders test(500us);
  test.body.resize(16 << 10);
  for (std::size_t i = 0; i < senders; ++i)
    test.simulation.scheduler().after(60us * i, [&test] { test.send(true); });
  const std::uint64_t before = test.commits();
  test.simulation.run_for(40ms);
  REQUIRE(test.commits() - before >= 40);
  CHECK(test.latencies.size() * 10 >= (test.commits() - before) * senders * 9);
}

TEST_CASE("a small send beside large ones waits at most for two commits and the return of their senders") {
  std::vector<std::chrono::nanoseconds> latencies;
  TimedSenders test(500us);
  test.body.resize(GENERATE(16'384U, 40'000U));
  CAPTURE(test.body.size());
  const Queue light = test.node.create_queue("light").value();
  for (int i = 0; i < 8; ++i) test.send(true);
  testkit::SimScheduler& scheduler = test.simulation.scheduler();
  const auto send_small = [&] {
    const auto answer = [&, start = scheduler.now()](const Result<Sent>& sent) {
      if (sent) latencies.push_back(scheduler.now() - start);
    };
    light.send_async("x", {}, answer, RunOn::any_thread);
  };
  for (int i = 0; i < 10; ++i) scheduler.after(5ms + 1'730us * i, send_small);
  // The simulation returns only between the writer's tasks, and a flood may never let the writer pause.
  scheduler.after(25ms, [&test] { test.body = "x"; });
  test.simulation.run_for(30ms);
  REQUIRE(latencies.size() == 10);
  CHECK(std::ranges::max(latencies) <= 2 * (500us + executor_delay_max) + 100us);
}

TEST_CASE("a lone sender waits for nothing but its own commit") {
  TimedSenders test(500us);
  test.body.resize(GENERATE(1U, 70'000U));
  test.simulation.run_for(100ms);
  test.send(true);
  test.simulation.run_for(100ms);
  REQUIRE(test.latencies.size() > 100);
  CHECK(std::ranges::max(test.latencies) <= 500us + executor_delay_max);
}

TEST_CASE("sends at a fixed rate wait only for the commit in progress and their own") {
  const Microseconds interval = GENERATE(100us, 400us, 900us);
  CAPTURE(interval.count());
  TimedSenders test(500us);
  for (int i = 0; i < 2'000; ++i)
    test.simulation.scheduler().after(interval * i, [&test] { test.send(false); });
  test.simulation.run_for(2s);
  REQUIRE(test.latencies.size() == 2'000);
  std::ranges::sort(test.latencies);
  // The rest may be in the few entries that try waiting again.
  CHECK(test.latencies[1'800] <= 2 * (500us + executor_delay_max));
}

}  // namespace
}  // namespace peerq::node
