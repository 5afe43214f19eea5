// The whole node in virtual time: the public API over production classes, a simulated clock, executor and
// disk.

#include "peerq/testkit/node.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <vector>

#include "harness/sim/simulated_life.hpp"
#include "peerq/peerq.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::testkit {
namespace {

using namespace std::chrono_literals;
using test::SimulatedLife;

TEST_CASE("a node runs a seeded hour of virtual time through crashes and clock jumps and loses nothing") {
  for (const std::uint64_t seed : {1U, 2U, 3U}) {
    INFO("seed " << seed);
    SimulatedLife life(seed);
    life.run(1h);
    life.prove();
    CHECK(life.acknowledged() > 50);
    CHECK(life.deliveries() > 50);
    CHECK(life.worked());
    CHECK(life.crashes() > 0);
    CHECK(life.violations() == std::vector<std::string>());
  }
}

TEST_CASE("a life in which nothing was acknowledged does not count") {
  SimulatedLife life(1);
  CHECK_FALSE(life.worked());
  life.simulation().disk().set_full(true);
  for (int runs = 0; runs < 10 && life.sent() == 0; ++runs) life.run(2s);  // a run may only wait
  CHECK(life.sent() > 0);
  CHECK_FALSE(life.worked());
  life.simulation().kill();  // a node that waits for room does not end in peace
}

TEST_CASE("the same seed gives the same hour") {
  const auto steps = [](std::uint64_t seed) {
    SimulatedLife life(seed);
    life.run(10min);
    return std::pair(life.simulation().scheduler().steps(), life.sent());
  };
  CHECK(steps(7) == steps(7));
  CHECK(steps(7) != steps(8));
}

TEST_CASE("a disk that lies about its syncs is found out") {
  std::uint64_t lost = 0;
  for (std::uint64_t seed = 1; seed <= 20 && lost == 0; ++seed) {
    Simulation simulation({.seed = seed, .disk = {.lie_about_sync = true}});
    {
      auto node = open_node(simulation).value();
      auto queue = node.create_queue("work").value();
      REQUIRE(queue.send("acknowledged"));
      simulation.cut_power();
    }
    simulation.boot();
    auto node = open_node(simulation).value();
    const auto queue = node.open_queue("work");
    if (!queue || queue->receive().value().empty()) ++lost;
  }
  CHECK(lost > 0);
}

struct SimulatedStages {
  Queue bounded(const char* name) {
    return node.declare_queue(name, {.max_messages = 2, .overflow = Overflow::block, .max_receives = 1})
        .value();
  }
  auto forward_to(const Queue& next) {
    return [this, next](const Delivery& job) {
      return node.transact(Transaction().erase(job).send(next, "a").send(next, "b"), {.wait_for_room = true});
    };
  }

  Simulation simulation;
  Node node = open_node(simulation).value();
  Queue first = bounded("first");
  Queue second = bounded("second");
};

TEST_CASE_METHOD(SimulatedStages, "three bounded stages run in a simulation, and use up no attempt") {
  const Queue third = bounded("third");
  int results = 0;
  Consumer split(first, forward_to(second));
  Consumer measure(second, {.concurrency = 4}, forward_to(third));
  Consumer add(third, [&](const Delivery&) { ++results; });
  for (int i = 0; i < 20; ++i) REQUIRE(first.send("line"));
  for (Consumer* stage : {&split, &measure, &add}) REQUIRE(stage->drain({.timeout = 20s}));
  CHECK(results == 80);
}

TEST_CASE_METHOD(SimulatedStages, "a simulated handler is told why the next stage makes no room") {
  const bool transacts = GENERATE(false, true);
  REQUIRE(first.send("job"));
  Error error;
  const Consumer next(second, [](const Delivery&) {});
  const Consumer stage(first, [&](const Delivery&) {
    while (error == errc::ok) {
      error = transacts ? node.transact(Transaction().send(second, "a"), {.wait_for_room = true}).error()
                        : second.send("a").error();
    }
  });
  simulation.run_for(1min);
  CHECK(error.code == errc::queue_full);
  CHECK(error.detail.contains("a simulation runs one handler at a time"));
}

TEST_CASE("after a handler has cut the power, its calls get closed, and its job is delivered again") {
  Simulation simulation({.seed = GENERATE(1U, 2U), .executor = {.callers_may_run = GENERATE(false, true)}});
  std::vector<errc> codes;
  {
    Node node = open_node(simulation).value();
    const Queue jobs = node.create_queue("jobs").value();
    REQUIRE(jobs.send("job"));
    const Consumer worker(jobs, [&](const Delivery& job) {
      simulation.cut_power();
      codes = {jobs.send("more").error().code, jobs.statistics().error().code,
               jobs.receive({.wait = 1s}).error().code, node.transact(Transaction().erase(job)).error().code,
               job.erase().error().code};
    });
    simulation.run_for(1s);
  }
  CHECK(codes == std::vector(5, errc::closed));
  simulation.boot();
  Node node = open_node(simulation).value();
  simulation.run_for(10min);
  CHECK(node.open_queue("jobs").value().receive().value().at(0).receive_count() == 2);
}

TEST_CASE("a handler's call ends when its peer loses power before or during the call") {
  const bool is_during = GENERATE(false, true);
  SimCluster cluster({.full_stack = true});
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) REQUIRE(cluster.start(peer));
  const std::size_t peer = (cluster.leader().value() + GENERATE(0U, 1U)) % cluster.size();
  const Queue jobs = cluster.node(peer).create_queue("jobs").value();
  const Queue empty = cluster.node(peer).create_queue("empty").value();
  REQUIRE(jobs.send("job"));
  Error error;
  const Consumer worker(jobs, [&](const Delivery&) {
    if (is_during) cluster.scheduler().after(1s, [&] { cluster.cut_power(peer); });
    if (!is_during) cluster.cut_power(peer);
    error = empty.receive({.wait = 10s}).error();
  });
  cluster.scheduler().run_for(5s);
  CHECK(error.code == errc::closed);
}

}  // namespace
}  // namespace peerq::testkit
