// How a client of spread queues chooses the peer that it connects to.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstddef>
#include <string>
#include <vector>

#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

TEST_CASE("a client moves to the peer that leads most of its calls, and stays if none does") {
  using namespace std::chrono_literals;
  const bool uses_all = GENERATE(false, true);
  CAPTURE(uses_all);
  testkit::SimCluster cluster({.full_stack = true, .spread = true});
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) REQUIRE(cluster.start(peer));
  const std::size_t root = cluster.leader().value();
  REQUIRE(cluster.node(root).add_user("ann", {.administrator = true}));
  for (const char* name : {"0", "1", "2"})
    REQUIRE(cluster.node(root).create_queue(name, {.placement = QueuePlacement::spread}));
  cluster.scheduler().run_for(10s);

  const std::size_t first = (root + 1) % 3;
  const std::size_t other = (root + 2) % 3;
  Client client = cluster.connect("ann", {first}).value();
  const auto shards = client.cluster_status().value().shards;
  std::vector<Queue> queues;
  for (std::size_t i = 0; i < shards.size(); ++i) {
    if (uses_all || shards[i].leader == other + 1)
      queues.push_back(client.open_queue(std::to_string(i)).value());
  }
  REQUIRE(queues.size() == (uses_all ? 3 : 1));
  for (std::size_t i = 0; i < 300; ++i) {
    REQUIRE(queues[i % queues.size()].send("one"));
    cluster.scheduler().run_for(50ms);
  }

  const auto peers = client.cluster_status().value().peers;
  CHECK(std::ranges::find_if(peers, &PeerStatus::is_this)->id == (uses_all ? first : other) + 1);
}

}  // namespace peerq::test
