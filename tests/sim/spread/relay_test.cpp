// A peer that cannot reach a shard's leader, although the other peers can.
#include <algorithm>
#include <cstddef>
#include <string>
#include <vector>

#include "sim/scenario.hpp"

namespace peerq::test {

TEST_CASE("a follower relays for a peer that cannot reach the shard's leader (S61, S84)") {
  SimRig rig({.peers = 4, .full_stack = true, .spread = true});
  rig.run_for(2s);
  const std::size_t root = rig.first;
  rig.create("0", {.placement = QueuePlacement::spread});
  rig.create("1", {.placement = QueuePlacement::spread});
  rig.run_for(10s);

  // Both ends of the link that is cut keep their link to the root's leader.
  const std::size_t chosen = rig.shard_leader(0) == root ? 1 : 0;
  const std::size_t leader = rig.shard_leader(chosen);
  REQUIRE(leader != root);
  std::vector<std::size_t> others{0, 1, 2, 3};
  std::erase_if(others, [&](std::size_t peer) { return peer == root || peer == leader; });
  const std::size_t caller = others.at(GENERATE(0U, 1U));
  CAPTURE(root, leader, caller);
  const Queue queue = rig.queue_at(caller, std::to_string(chosen));
  REQUIRE(queue.send("before"));
  rig.cut_link(caller, leader);

  // For longer than one relay lasts.
  std::string previous = "before";
  for (int i = 0; i < 80; ++i) {
    REQUIRE(queue.send(std::to_string(i), {.timeout = 4s}));
    const Delivery delivery = queue.receive({.wait = 1s}).value().at(0);
    REQUIRE(delivery.body() == previous);
    REQUIRE(delivery.erase());
    previous = std::to_string(i);
    rig.run_for(500ms);
  }
  CHECK(rig.shard_leader(chosen) == leader);
}

TEST_CASE("a peer that looks for a shard's leader does not wait for replicas that it has no connection to") {
  SimRig rig({.peers = 5, .full_stack = true, .spread = true});
  rig.run_for(2s);
  REQUIRE(rig.node(0).create_queue("jobs", {.placement = QueuePlacement::spread}));
  rig.run_for(2s);

  const ShardSummary shard = rig.status_at(0).shards.at(0);
  std::vector<std::size_t> followers;
  std::vector<std::size_t> without_replica;
  for (std::size_t peer = 0; peer < rig.size(); ++peer) {
    const bool has_replica = std::ranges::contains(shard.replicas, peer + 1, &ReplicaSummary::peer);
    if (peer + 1 != shard.leader) (has_replica ? followers : without_replica).push_back(peer);
  }
  const std::size_t caller = without_replica.at(0);
  REQUIRE(rig.node(0).transfer_leadership(without_replica.at(1) + 1));
  const Queue queue = rig.queue_at(caller, "jobs");
  for (const std::size_t peer : {std::size_t{shard.leader - 1}, followers.at(GENERATE(0U, 1U))})
    rig.cut_link(caller, peer);
  // Until the caller has dropped the two connections.
  rig.run_for(2500ms);

  // Less than the 750 ms for which a forwarding peer waits for a silent one.
  CHECK(queue.send("job", {.timeout = 700ms}));
}

}  // namespace peerq::test
