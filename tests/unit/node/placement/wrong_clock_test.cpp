// Spread shards start later than the root, and must come to the same view of the wall clock.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>

#include "harness/sim/virtual_spread_node.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

TEST_CASE("S64 a spread shard that is created while the clock is wrong keeps the root's time") {
  const Milliseconds error = GENERATE(as<Milliseconds>(), 365 * 24h, -365 * 24h);
  VirtualSpreadNode test;
  const auto& clock = test.simulation.clock();
  REQUIRE(test.node.close());
  clock->jump_wall(error);
  test.reopen();
  const Queue queue = test.create_spread("q", {.retention = 14 * 24h});
  queue.send("x").value();
  clock->jump_wall(-error);
  test.simulation.run_for(5s);
  const std::chrono::system_clock::time_point now(Milliseconds(clock->wall().ms));
  queue.send("y", {.deliver_at = now + 3s}).value();
  test.simulation.run_for(2'900ms);
  CHECK(queue.statistics().value().ready == 1);
  test.simulation.run_for(200ms);
  CHECK(queue.statistics().value().ready == 2);
  CHECK(std::chrono::abs(queue.receive().value().at(0).sent_at() - (now - 5s)) < 1s);
}

TEST_CASE("S64 confirm_clock also reaches the spread shards that have not started yet") {
  const bool confirms = GENERATE(false, true);
  VirtualSpreadNode test;
  test.create_spread("q", {.retention = 14 * 24h}).send("x").value();
  REQUIRE(test.node.close());
  test.simulation.clock()->jump_wall(365 * 24h);
  test.reopen();
  if (confirms) test.node.confirm_clock();
  test.simulation.run_for(5s);
  CHECK(test.node.open_queue("q").value().statistics().value().expired == (confirms ? 1 : 0));
}

TEST_CASE("S64 a confirmation keeps the first messages of a spread shard that starts after the step") {
  const bool is_new = GENERATE(false, true);
  CAPTURE(is_new);
  VirtualSpreadNode test;
  if (!is_new) test.create_spread("q", {.retention = 48h}).send("old").value();
  REQUIRE(test.node.close());
  test.simulation.clock()->jump_wall(72h);
  test.reopen();
  const Queue queue =
      is_new ? test.create_spread("q", {.retention = 48h}) : test.node.open_queue("q").value();
  queue.send("new").value();
  test.simulation.run_for(5s);
  test.node.confirm_clock();
  test.simulation.run_for(5s);
  CHECK(queue.statistics().value().ready == 1);
  CHECK(queue.statistics().value().expired == (is_new ? 0 : 1));
}

}  // namespace
}  // namespace peerq::test
