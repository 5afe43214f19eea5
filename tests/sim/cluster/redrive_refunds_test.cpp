// Messages that a redrive cannot move count against neither its rate nor its max_messages.
#include <string>
#include <vector>

#include "sim/node_rig.hpp"

namespace peerq::test {
namespace {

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
  NodeRig rig;
  const Queue failed = dead_letters_with_orphans(*rig.node);
  REQUIRE(failed.redrive({.rate = 1}));
  rig.run_for(1500ms);
  CHECK(failed.redrive_status().value()->failed == 20);
  CHECK(rig.counts("kept").ready == 2);
  rig.run_for(4s);
  CHECK(failed.redrive_status().value()->moved == 5);
  CHECK(failed.redrive_status().value()->finished);
}

TEST_CASE("S73 a redrive with max_messages moves as many as its dry run counts") {
  NodeRig rig;
  const Queue failed = dead_letters_with_orphans(*rig.node);
  CHECK(failed.redrive_dry_run({.max_messages = 3}).value() == 3);
  REQUIRE(failed.redrive({.max_messages = 3}));
  rig.run_for(2s);
  CHECK(failed.redrive_status().value()->finished);
  CHECK(rig.counts("kept").ready == 3);
}

TEST_CASE("S73 a cluster refunds a redrive") {
  SimRig rig;
  rig.run_for(2s);
  rig.make_leader(0);
  rig.run_for(1s);
  const Queue failed = dead_letters_with_orphans(rig.node(0));
  REQUIRE(failed.redrive({.rate = 1}));
  rig.run_for(2500ms);
  CHECK(failed.redrive_status().value()->failed == 20);
  for (std::size_t i = 0; i < rig.size(); ++i) CHECK(rig.times(i, NodeEvent::shard_stopped) == 0);
}

}  // namespace
}  // namespace peerq::test
