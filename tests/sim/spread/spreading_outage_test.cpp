// Some of the new parts are cut off while a queue is being spread.

#include <cstddef>
#include <string>
#include <vector>

#include "sim/spread/outage_cluster.hpp"
#include "sim/spread/spreading_cluster.hpp"

namespace peerq::test {

TEST_CASE("the healthy parts take sends while others are cut off in the stage forwarding (S85, S86)") {
  std::vector<std::string> healthy_groups;
  OutageCluster rig;
  Node& node = rig.leading();
  const Queue queue = node.create_queue("q", {.deduplication_window = 10s}).value();
  REQUIRE(queue.send("first", {.deduplication_id = "first"}));
  REQUIRE(node.spread_queue("q"));
  rig.run_for(4s);
  REQUIRE(stage_at(rig, 0) == SpreadStage::forwarding);
  rig.choose_victims();
  const std::size_t follower = rig.survivors().back();
  const std::vector<Queue> ways{queue, rig.queue_at(follower, "q"), rig.client_queue("q", {follower})};

  rig.unplug_victims();
  constexpr std::size_t groups = 20;
  for (std::size_t i = 0; i < groups; ++i) {
    const std::string group = std::to_string(i);
    queue.send_async("during", {.group_id = group}, [&healthy_groups, group](const Result<Sent>& sent) {
      if (sent) healthy_groups.push_back(group);
    });
  }
  rig.run_for(10s);
  REQUIRE_FALSE(healthy_groups.empty());
  REQUIRE(healthy_groups.size() < groups);
  CHECK(stage_at(rig, 0) == SpreadStage::forwarding);
  for (const Queue& way : ways) {
    for (const std::string& group : std::vector(healthy_groups))
      REQUIRE(way.within(2s).send("grouped", {.group_id = group}));
    for (std::size_t i = 0; i < groups; ++i) REQUIRE(way.within(2s).send("without a key"));
  }

  rig.revive_victims();
  rig.run_for(8s);
  CHECK(stage_at(rig, 0) == SpreadStage::draining);
}

}  // namespace peerq::test
