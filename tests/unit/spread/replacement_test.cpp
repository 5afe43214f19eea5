// The replicas of a peer that is being replaced.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators_range.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <chrono>
#include <cstddef>
#include <string>

#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

namespace {

using namespace std::chrono_literals;

/// Three peers with three shards, of which a follower of the root is about to be replaced.
struct Replacement {
  Replacement() {
    for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
    leader = cluster.leader().value();
    replaced = (leader + 1) % 3;
    for (const char* name : {"a", "b", "c"})
      REQUIRE(cluster.node(leader).create_queue(name, {.placement = QueuePlacement::spread}));
    cluster.scheduler().run_for(10s);
  }

  ClusterStatus status() { return cluster.node(leader).cluster_status().value(); }

  testkit::SimCluster cluster{{.peers = 4, .founders = 3, .full_stack = true, .spread = true}};
  std::size_t leader = 0;
  std::size_t replaced = 0;
};

}  // namespace

TEST_CASE(
    "shards keep their number of replicas while a peer is awaited at the address of the old one (S84)") {
  Replacement test;
  test.cluster.lose(test.replaced);
  const std::string address = testkit::SimCluster::address(test.replaced);
  REQUIRE(test.cluster.node(test.leader).replace_peer(test.replaced + 1, address));
  test.cluster.scheduler().run_for(30s);
  const ClusterStatus status = test.status();
  for (const ShardSummary& shard : status.shards) CHECK(shard.replicas.size() == 3);
}

TEST_CASE(
    "a replaced peer's replicas move to its successor, whenever in the planner's round that joins (S84)") {
  const int delay_ms = GENERATE(range(0, 2'000, 200));
  CAPTURE(delay_ms);
  Replacement test;
  test.cluster.lose(test.replaced);
  REQUIRE(test.cluster.node(test.leader).replace_peer(test.replaced + 1, testkit::SimCluster::address(3)));
  test.cluster.scheduler().run_for(Milliseconds(delay_ms));
  REQUIRE(test.cluster.start(3));
  REQUIRE(test.cluster.admit(3));
  for (int i = 0; i < 3'000 && !test.status().is_settled(); ++i) test.cluster.scheduler().run_for(10ms);

  const ClusterStatus status = test.status();
  for (const ShardSummary& shard : status.shards) {
    CHECK(shard.replicas.size() == 3);
    CHECK(std::ranges::count(shard.replicas, 4U, &ReplicaSummary::peer) == 1);
  }
  for (const std::string& line : test.cluster.observer(test.leader).lines(LogLevel::info))
    CHECK_THAT(line, !Catch::Matchers::ContainsSubstring("removing its replica"));
}

}  // namespace peerq::test
