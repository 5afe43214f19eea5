// A queue on one peer while the link between that peer and another is cut (S82).

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <chrono>

#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

TEST_CASE("a peer that is cut off from a queue's home refuses only that queue's calls, and names the home") {
  using namespace std::chrono_literals;
  constexpr std::size_t leader = 0;
  constexpr std::size_t home = 1;
  constexpr std::size_t cut_off = 2;
  testkit::SimCluster cluster({.full_stack = true});
  for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
  REQUIRE(cluster.node(cluster.leader().value()).transfer_leadership(leader + 1));
  const Durability durability = GENERATE(Durability::interval, Durability::memory);
  REQUIRE(cluster.node(home).create_queue("cache", {.durability = durability}));
  const Queue cache = cluster.node(cut_off).open_queue("cache").value().within(2s);
  const Queue orders = cluster.node(cut_off).create_queue("orders").value();

  cluster.cut(home, cut_off);
  cluster.cut(cut_off, home);
  cluster.scheduler().run_for(5s);
  const Error refused = cache.send("refused").error();
  CHECK(refused == errc::no_quorum);
  CHECK_THAT(refused.detail, Catch::Matchers::ContainsSubstring("stored only on peer 2"));
  CHECK(orders.send("replicated"));
  CHECK(cluster.node(leader).open_queue("cache").value().send("through the leader"));

  cluster.heal();
  CHECK(cache.within(10s).send("healed"));
  CHECK(cache.statistics().value().ready == 2);
}

}  // namespace peerq::test
