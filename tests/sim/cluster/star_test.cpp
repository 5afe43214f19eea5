// Five voters of which only one keeps its links, and can therefore lead. If it wins one of the root's shards
// before the other, it may pass that shard to the former leader, whose election then fails.
#include <cstdint>

#include "sim/scenario.hpp"

namespace peerq::test {

TEST_CASE("R37: the only voter that reaches a majority serves within 3 s") {
  for (std::uint64_t seed = 1; seed <= 40; ++seed) {
    CAPTURE(seed);
    SimRig rig({.seed = seed, .peers = 5, .full_stack = true});
    rig.run_for(2s);
    const Queue queue = rig.node(rig.follower).create_queue("jobs").value();
    rig.cut_to_star(rig.follower);
    const SteadyTime cut_at = rig.now();
    REQUIRE(rig.run_until([&] { return rig.serves(rig.follower); }, 3s));
    REQUIRE(queue.send("job"));
    CHECK(rig.now() < cut_at + 3s);
  }
}

}  // namespace peerq::test
