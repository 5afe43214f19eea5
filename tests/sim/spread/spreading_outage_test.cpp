// Some of the new parts are cut off while a queue is being spread.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstddef>
#include <string>
#include <vector>

#include "sim/spread/outage_cluster.hpp"

namespace peerq::test {

TEST_CASE("the healthy parts take sends while others are cut off in the stage forwarding (S85, S86)") {
  using namespace std::chrono_literals;
  std::vector<std::string> healthy_groups;
  OutageCluster outage;
  Node& node = outage.admin();
  const Queue queue = node.create_queue("q", {.deduplication_window = 10s}).value();
  const auto stage = [&outage] {
    const auto catalog = service_of(outage.cluster, 0)->local_node().catalog();
    return catalog->spreading.empty() ? SpreadStage::complete : catalog->spreading.begin()->second.stage;
  };
  REQUIRE(queue.send("first", {.deduplication_id = "first"}));
  REQUIRE(node.spread_queue("q"));
  outage.run_for(4s);
  REQUIRE(stage() == SpreadStage::forwarding);
  outage.choose_victims();
  const std::size_t follower = outage.survivors().back();
  Client client = outage.connect(follower);
  const std::vector<Queue> ways{queue, outage.cluster.node(follower).open_queue("q").value(),
                                client.open_queue("q").value()};

  outage.unplug_victims();
  constexpr std::size_t groups = 20;
  for (std::size_t i = 0; i < groups; ++i) {
    const std::string group = std::to_string(i);
    queue.send_async("during", {.group_id = group}, [&healthy_groups, group](const Result<Sent>& sent) {
      if (sent) healthy_groups.push_back(group);
    });
  }
  outage.run_for(10s);
  REQUIRE_FALSE(healthy_groups.empty());
  REQUIRE(healthy_groups.size() < groups);
  CHECK(stage() == SpreadStage::forwarding);
  for (const Queue& way : ways) {
    for (const std::string& group : std::vector(healthy_groups))
      REQUIRE(way.within(2s).send("grouped", {.group_id = group}));
    for (std::size_t i = 0; i < groups; ++i) REQUIRE(way.within(2s).send("without a key"));
  }

  outage.revive_victims();
  outage.run_for(8s);
  CHECK(stage() == SpreadStage::draining);
}

}  // namespace peerq::test
