// A joining peer gets no replica before the catalog has its zone.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstddef>
#include <set>
#include <string>
#include <string_view>
#include <variant>

#include "harness/sim/one_peer.hpp"
#include "integration/spread/spread.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

TEST_CASE("no replica is placed on a peer whose zone is not known yet (R40)") {
  using namespace std::chrono_literals;
  constexpr std::string_view zones = "abca";
  testkit::SimCluster cluster(
      {.peers = 4, .founders = 3, .disk = {.log_sync = {50ms, 50ms}}, .full_stack = true, .spread = true});
  for (std::size_t peer = 0; peer < 4; ++peer) cluster.set_zone(peer, std::string(1, zones[peer]));
  for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
  cluster.scheduler().run_for(3s);
  const std::size_t leader = cluster.leader().value();
  Node& node = cluster.node(leader);
  const auto join_without_reports = [&] {
    cluster.drop_messages([](std::size_t from, std::size_t, const port::PeerEnvelope& message) {
      const auto* report = std::get_if<port::StatusReport>(&message.what);
      return from == 3 && report != nullptr && !report->zone.empty();
    });
    REQUIRE(node.add_peer(testkit::SimCluster::address(3)));
    REQUIRE(cluster.start(3));
    REQUIRE(cluster.admit(3));
    cluster.scheduler().run_for(5s);
  };
  const auto require_three_zones = [&] {
    const auto catalog = service_of(cluster, leader)->local_node().catalog();
    REQUIRE(catalog->shards->shards.size() == 6);
    for (const engine::ShardPlace& shard : catalog->shards->shards) {
      std::set<char> used;
      for (const engine::ReplicaPlace& replica : shard.replicas) {
        if (replica.stays()) used.insert(zones[replica.peer.value - 1]);
      }
      REQUIRE(used.size() == 3);
    }
  };

  SECTION("by a move") {
    REQUIRE(node.create_queue("jobs", spread_over(6)));
    join_without_reports();
  }
  SECTION("for a new queue, before the peer has reported its zone") {
    join_without_reports();
    REQUIRE(node.create_queue("jobs", spread_over(6)));
  }
  require_three_zones();
  cluster.drop_messages({});
  cluster.scheduler().run_for(5s);
  require_three_zones();
  CHECK_FALSE(cluster.replicas(3).empty());
}

TEST_CASE("a queue that is created at the first start waits for the zones to be recorded (R40)") {
  using namespace std::chrono_literals;
  testkit::SimCluster cluster(
      {.peers = 5, .disk = {.log_sync = {50ms, 50ms}}, .full_stack = true, .spread = true});
  constexpr std::string_view zones = "aabbc";
  for (std::size_t peer = 0; peer < zones.size(); ++peer) {
    cluster.set_zone(peer, std::string(1, zones[peer]));
    REQUIRE(cluster.start(peer));
  }
  const std::size_t leader = cluster.leader().value();
  REQUIRE(cluster.node(leader).create_queue("jobs", spread_over(4)));
  const auto catalog = service_of(cluster, leader)->local_node().catalog();
  REQUIRE(catalog->shards->shards.size() == 4);
  for (const engine::ShardPlace& shard : catalog->shards->shards) {
    std::set<char> used;
    for (const engine::ReplicaPlace& replica : shard.founders) used.insert(zones[replica.peer.value - 1]);
    CHECK(used.size() == 3);
  }
}

}  // namespace peerq::test
