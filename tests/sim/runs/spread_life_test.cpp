// Spread shards in virtual time: a few of the simulations that soak_sim runs by the thousand, and behaviour
// that takes minutes to trigger.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "harness/sim/spread/spread_life.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

ClusterFacts run_spread_life(std::uint64_t seed) {
  SpreadLife life(seed, 3);
  life.run(8);
  life.prove();
  INFO("seed " << seed << ": " << fmt::format("{}", fmt::join(life.violations(), "\n")));
  CHECK(life.violations().empty());
  return life.facts();
}

TEST_CASE("spread queues keep their guarantees through faults and moves (S84)") {
  for (std::uint64_t seed = 1; seed <= 2; ++seed) CHECK(run_spread_life(seed).acknowledged > 0);
}

TEST_CASE("the same seed gives the same run with spread queues") {
  CHECK(run_spread_life(3) == run_spread_life(3));
}

TEST_CASE("after ten minutes, a silent peer's replicas are replaced and an unused shard is retired (S84)") {
  SimRig rig({.peers = 4, .full_stack = true, .spread = true});
  rig.run_for(2s);
  const QueueOptions spread{.placement = QueuePlacement::spread};
  REQUIRE(rig.node(0).create_queue("kept", spread).value().send("one"));
  REQUIRE(rig.node(0).create_queue("deleted", spread));
  REQUIRE(rig.node(0).delete_queue("deleted"));
  const ShardSummary before = rig.status_at(0).shards.at(0);
  const std::size_t silent = before.replicas.at(0).peer - 1;
  rig.cut_power(silent);
  Node& node = rig.node((silent + 1) % rig.size());

  rig.run_for(9min + 50s);
  const auto waiting = node.cluster_status().value().shards;
  REQUIRE(waiting.size() == 2);
  CHECK(waiting[0].replicas.at(0).id == before.replicas[0].id);

  rig.run_for(30s);
  const auto after = node.cluster_status().value().shards;
  REQUIRE(after.size() == 1);
  CHECK(after[0].replicas.size() == 3);
  CHECK(!std::ranges::contains(after[0].replicas, silent + 1, &ReplicaSummary::peer));
  CHECK(node.open_queue("kept").value().receive().value().at(0).body() == "one");

  CHECK_FALSE(rig.replicas(silent).empty());
  REQUIRE(rig.start(silent));
  rig.run_for(5s);
  CHECK(rig.replicas(silent).empty());
}

}  // namespace
}  // namespace peerq::test
