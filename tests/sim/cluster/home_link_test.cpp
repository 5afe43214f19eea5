// A queue on one peer while the link between that peer and another is cut (S82).

#include "sim/scenario.hpp"

namespace peerq::test {

TEST_CASE("a peer that is cut off from a queue's home refuses only that queue's calls, and names the home") {
  constexpr std::size_t leader = 0;
  constexpr std::size_t home = 1;
  constexpr std::size_t cut_off = 2;
  SimRig rig({.full_stack = true});
  rig.make_leader(leader);
  const Durability durability = GENERATE(Durability::interval, Durability::memory);
  REQUIRE(rig.node(home).create_queue("cache", {.durability = durability}));
  const Queue cache = rig.queue_at(cut_off, "cache").within(2s);
  const Queue orders = rig.node(cut_off).create_queue("orders").value();

  rig.cut_link(home, cut_off);
  rig.run_for(5s);
  check_error(cache.send("refused").error(), errc::no_quorum, "stored only on peer 2");
  CHECK(orders.send("replicated"));
  CHECK(rig.queue_at(leader, "cache").send("through the leader"));

  rig.heal();
  CHECK(cache.within(10s).send("healed"));
  CHECK(cache.statistics().value().ready == 2);
}

}  // namespace peerq::test
