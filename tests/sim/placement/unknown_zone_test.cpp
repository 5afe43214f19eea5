// A joining peer gets no replica before the catalog has its zone.

#include <cstddef>
#include <set>
#include <string>
#include <string_view>
#include <variant>

#include "sim/scenario.hpp"

namespace peerq::test {

TEST_CASE("no replica is placed on a peer whose zone is not known yet (R40)") {
  constexpr std::string_view zones = "abca";
  SimRig rig(
      SimRig::stopped,
      {.peers = 4, .founders = 3, .disk = {.log_sync = {50ms, 50ms}}, .full_stack = true, .spread = true});
  for (std::size_t peer = 0; peer < 4; ++peer) rig.set_zone(peer, std::string(1, zones[peer]));
  rig.start_all();
  rig.run_for(3s);
  const std::size_t leader = rig.await_leader();
  Node& node = rig.node(leader);
  const auto join_without_reports = [&] {
    rig.drop_messages([](std::size_t from, std::size_t, const port::PeerEnvelope& message) {
      const auto* report = std::get_if<port::StatusReport>(&message.what);
      return from == 3 && report != nullptr && !report->zone.empty();
    });
    rig.add_and_join(3);
    rig.run_for(5s);
  };
  const auto require_three_zones = [&] {
    const auto catalog = rig.local_node(leader).catalog();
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
  rig.drop_messages({});
  rig.run_for(5s);
  require_three_zones();
  CHECK_FALSE(rig.replicas(3).empty());
}

TEST_CASE("a queue that is created at the first start waits for the zones to be recorded (R40)") {
  SimRig rig(SimRig::stopped,
             {.peers = 5, .disk = {.log_sync = {50ms, 50ms}}, .full_stack = true, .spread = true});
  constexpr std::string_view zones = "aabbc";
  for (std::size_t peer = 0; peer < zones.size(); ++peer) rig.set_zone(peer, std::string(1, zones[peer]));
  rig.start_all();
  const std::size_t leader = rig.await_leader();
  REQUIRE(rig.node(leader).create_queue("jobs", spread_over(4)));
  const auto catalog = rig.local_node(leader).catalog();
  REQUIRE(catalog->shards->shards.size() == 4);
  for (const engine::ShardPlace& shard : catalog->shards->shards) {
    std::set<char> used;
    for (const engine::ReplicaPlace& replica : shard.founders) used.insert(zones[replica.peer.value - 1]);
    CHECK(used.size() == 3);
  }
}

}  // namespace peerq::test
