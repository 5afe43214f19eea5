// How a client of spread queues chooses the peer that it connects to.
#include <algorithm>
#include <cstddef>
#include <string>
#include <vector>

#include "sim/scenario.hpp"

namespace peerq::test {

TEST_CASE("a client moves to the peer that leads most of its calls, and stays if none does") {
  const bool uses_all = GENERATE(false, true);
  CAPTURE(uses_all);
  SimRig rig({.full_stack = true, .spread = true});
  for (const char* name : {"0", "1", "2"}) rig.create(name, {.placement = QueuePlacement::spread});
  rig.run_for(10s);

  Client& client = rig.add_client({rig.follower});
  const auto shards = client.cluster_status().value().shards;
  std::vector<Queue> queues;
  for (std::size_t i = 0; i < shards.size(); ++i) {
    if (uses_all || shards[i].leader == rig.third + 1)
      queues.push_back(client.open_queue(std::to_string(i)).value());
  }
  REQUIRE(queues.size() == (uses_all ? 3 : 1));
  for (std::size_t i = 0; i < 300; ++i) {
    REQUIRE(queues[i % queues.size()].send("one"));
    rig.run_for(50ms);
  }

  const auto peers = client.cluster_status().value().peers;
  CHECK(std::ranges::find_if(peers, &PeerStatus::is_this)->id == (uses_all ? rig.follower : rig.third) + 1);
}

}  // namespace peerq::test
