// Messages that a redrive cannot move count against neither its rate nor its max_messages.
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <string>
#include <vector>

#include "peerq/testkit/cluster.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// A dead-letter queue with 20 messages whose source is deleted, followed by 5 that can be moved.
Queue dead_letters_with_orphans(Node& node) {
  for (const std::string name : {"deleted", "kept"}) {
    const Queue source = node.create_queue(name, {.dead_letter_queue = "failed"}).value();
    REQUIRE(source.send_each(std::vector<Message>(name == "kept" ? 5 : 20)));
    for (const Delivery& one : source.receive({.max_messages = 20}).value()) REQUIRE(one.reject());
  }
  REQUIRE(node.delete_queue("deleted"));
  return node.open_queue("failed").value();
}

TEST_CASE("S73 a redrive spends no rate tokens on messages whose source is deleted") {
  testkit::Simulation sim;
  Node node = testkit::open_node(sim).value();
  const Queue failed = dead_letters_with_orphans(node);
  REQUIRE(failed.redrive({.rate = 1}));
  sim.run_for(1500ms);
  CHECK(failed.redrive_status().value()->failed == 20);
  CHECK(node.open_queue("kept").value().statistics().value().ready == 2);
  sim.run_for(4s);
  CHECK(failed.redrive_status().value()->moved == 5);
  CHECK(failed.redrive_status().value()->finished);
}

TEST_CASE("S73 a redrive with max_messages moves as many as its dry run counts") {
  testkit::Simulation sim;
  Node node = testkit::open_node(sim).value();
  const Queue failed = dead_letters_with_orphans(node);
  CHECK(failed.redrive_dry_run({.max_messages = 3}).value() == 3);
  REQUIRE(failed.redrive({.max_messages = 3}));
  sim.run_for(2s);
  CHECK(failed.redrive_status().value()->finished);
  CHECK(node.open_queue("kept").value().statistics().value().ready == 3);
}

TEST_CASE("S73 a cluster refunds a redrive") {
  testkit::SimCluster cluster;
  for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
  cluster.scheduler().run_for(2s);
  REQUIRE(cluster.node(cluster.leader().value()).transfer_leadership(1));
  cluster.scheduler().run_for(1s);
  const Queue failed = dead_letters_with_orphans(cluster.node(0));
  REQUIRE(failed.redrive({.rate = 1}));
  cluster.scheduler().run_for(2500ms);
  CHECK(failed.redrive_status().value()->failed == 20);
  for (std::size_t i = 0; i < cluster.size(); ++i)
    CHECK(cluster.observer(i).times(NodeEvent::shard_stopped) == 0);
}

}  // namespace
}  // namespace peerq::test
