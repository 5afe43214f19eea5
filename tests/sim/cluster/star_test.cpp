// Five voters of which only one keeps its links, and can therefore lead. If it wins one of the root's shards
// before the other, it may pass that shard to the former leader, whose election then fails.
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>

#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

TEST_CASE("R37: the only voter that reaches a majority serves within 3 s") {
  using namespace std::chrono_literals;
  for (std::uint64_t seed = 1; seed <= 40; ++seed) {
    CAPTURE(seed);
    testkit::SimCluster cluster({.seed = seed, .peers = 5, .full_stack = true});
    for (std::size_t peer = 0; peer < cluster.size(); ++peer) REQUIRE(cluster.start(peer));
    cluster.scheduler().run_for(2s);
    const std::size_t centre = (cluster.leader().value() + 1) % cluster.size();
    const Queue queue = cluster.node(centre).create_queue("jobs").value();
    for (std::size_t from = 0; from < cluster.size(); ++from) {
      for (std::size_t to = 0; to < cluster.size(); ++to) {
        if (from != to && from != centre && to != centre) cluster.cut(from, to);
      }
    }
    const SteadyTime cut_at = cluster.scheduler().now();
    REQUIRE(cluster.scheduler().run_until([&] { return cluster.serves(centre); }, cut_at + 3s));
    REQUIRE(queue.send("job"));
    CHECK(cluster.scheduler().now() < cut_at + 3s);
  }
}

}  // namespace peerq::test
