// A peer that cannot reach a shard's leader, although the other peers can.
#include <algorithm>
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

TEST_CASE("a peer that looks for a shard's leader does not wait for replicas that it has no connection to") {
  using namespace std::chrono_literals;
  testkit::SimCluster cluster({.peers = 5, .full_stack = true, .spread = true});
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) REQUIRE(cluster.start(peer));
  cluster.scheduler().run_for(2s);
  REQUIRE(cluster.node(0).create_queue("jobs", {.placement = QueuePlacement::spread}));
  cluster.scheduler().run_for(2s);

  const ShardSummary shard = cluster.node(0).cluster_status().value().shards.at(0);
  std::vector<std::size_t> followers;
  std::vector<std::size_t> without_replica;
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) {
    const bool has_replica = std::ranges::count(shard.replicas, peer + 1, &ReplicaSummary::peer) != 0;
    if (peer + 1 != shard.leader) (has_replica ? followers : without_replica).push_back(peer);
  }
  const std::size_t caller = without_replica.at(0);
  REQUIRE(cluster.node(0).transfer_leadership(without_replica.at(1) + 1));
  const Queue queue = cluster.node(caller).open_queue("jobs").value();
  for (const std::size_t peer : {std::size_t{shard.leader - 1}, followers.at(GENERATE(0U, 1U))}) {
    cluster.cut(caller, peer);
    cluster.cut(peer, caller);
  }
  // Until the caller has dropped the two connections.
  cluster.scheduler().run_for(2500ms);

  // Less than the 750 ms for which a forwarding peer waits for a silent one.
  CHECK(queue.send("job", {.timeout = 700ms}));
}

}  // namespace peerq::test
