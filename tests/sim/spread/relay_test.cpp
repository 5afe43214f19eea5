// A peer that cannot reach a shard's leader, although the other peers can.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstddef>
#include <string>
#include <vector>

#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

TEST_CASE("a follower relays for a peer that cannot reach the shard's leader (S61, S84)") {
  using namespace std::chrono_literals;
  testkit::SimCluster cluster({.peers = 4, .full_stack = true, .spread = true});
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) REQUIRE(cluster.start(peer));
  cluster.scheduler().run_for(2s);
  const std::size_t root = cluster.leader().value();
  REQUIRE(cluster.node(root).create_queue("0", {.placement = QueuePlacement::spread}));
  REQUIRE(cluster.node(root).create_queue("1", {.placement = QueuePlacement::spread}));
  cluster.scheduler().run_for(10s);

  // Both ends of the link that is cut keep their link to the root's leader.
  const auto shards = cluster.node(root).cluster_status().value().shards;
  const std::size_t chosen = shards.at(0).leader == root + 1 ? 1 : 0;
  const std::size_t leader = shards.at(chosen).leader - 1;
  REQUIRE(leader != root);
  std::vector<std::size_t> others{0, 1, 2, 3};
  std::erase_if(others, [&](std::size_t peer) { return peer == root || peer == leader; });
  const std::size_t caller = others.at(GENERATE(0U, 1U));
  CAPTURE(root, leader, caller);
  const Queue queue = cluster.node(caller).open_queue(std::to_string(chosen)).value();
  REQUIRE(queue.send("before"));
  cluster.cut(caller, leader);
  cluster.cut(leader, caller);

  // For longer than one relay lasts.
  std::string previous = "before";
  for (int i = 0; i < 80; ++i) {
    REQUIRE(queue.send(std::to_string(i), {.timeout = 4s}));
    const Delivery delivery = queue.receive({.wait = 1s}).value().at(0);
    REQUIRE(delivery.body() == previous);
    REQUIRE(delivery.erase());
    previous = std::to_string(i);
    cluster.scheduler().run_for(500ms);
  }
  CHECK(cluster.node(root).cluster_status().value().shards.at(chosen).leader == leader + 1);
}

}  // namespace peerq::test
