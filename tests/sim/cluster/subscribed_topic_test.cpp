// Creating a topic together with its subscriptions during a rolling upgrade.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstddef>
#include <string>

#include "peerq/detail/declaration_support.hpp"
#include "peerq/engine/commands/traits.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

TEST_CASE("S111 a new topic gets its subscriptions one by one until the last peer is upgraded") {
  const std::size_t asked = GENERATE(0U, 1U);  // the leader, or a follower
  constexpr std::size_t older = 2;
  testkit::SimCluster cluster({.full_stack = true});
  cluster.set_versions(older, {.newest = engine::entry_version_subscribed_topics - 1});
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) REQUIRE(cluster.start(peer));
  REQUIRE(cluster.node(cluster.leader().value()).transfer_leadership(1));
  Node& node = cluster.node(asked);
  for (const char* queue : {"audit", "mail"}) REQUIRE(node.create_queue(queue));
  const auto declare = [&node](const char* topic) {
    return peerq::detail::declare_subscribed_topic(node, topic, {}, {{"audit", {}}, {"mail", {}}}).value();
  };
  CHECK(declare("early").find("one by one") != std::string::npos);
  cluster.scheduler().run_for(std::chrono::seconds(2));
  CHECK(cluster.observer(older).times(NodeEvent::shard_stopped) == 0);

  REQUIRE(cluster.close(older));
  cluster.set_versions(older, {});
  REQUIRE(cluster.start(older));
  cluster.scheduler().run_for(std::chrono::seconds(5));
  CHECK(declare("late").empty());
  for (const char* topic : {"early", "late"})
    CHECK(cluster.node(older).open_topic(topic).value().publish("a").value().queues == 2);
}

}  // namespace peerq::test
