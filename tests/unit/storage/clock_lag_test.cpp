// A real directory whose times lag behind the clock, because that was set after the node had started (S64).
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <string>

#include "harness/storage/scratch_directory.hpp"
#include "harness/storage/virtual_time_node.hpp"
#include "peerq/peerq.hpp"
#include "peerq/salvage.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

TEST_CASE("S64 messages from after a step keep their times when the directory is reopened or salvaged") {
  const ScratchDirectory scratch;
  const std::string directory = scratch.path() + "/data";
  const auto now = std::chrono::floor<Milliseconds>(std::chrono::system_clock::now());
  {
    testkit::Simulation simulation;
    Node node = open_in_virtual_time(simulation, {.directory = directory}).value();
    const Queue queue = node.create_queue("q", {.retention = 48h}).value();
    simulation.clock()->jump_wall(now.time_since_epoch() - Milliseconds(simulation.clock()->wall().ms));
    queue.send("x", {.delay = 1h, .time_to_live = 1h}).value();
    REQUIRE(node.close());
  }
  const std::string opened = directory + GENERATE("", "-salvaged");
  if (opened != directory) REQUIRE(salvage(directory, opened));
  Node node = Node::open({.data_dir = opened}).value();
  const auto messages = node.open_queue("q").value().list().value().messages;
  REQUIRE(messages.size() == 1);
  CHECK(std::chrono::abs(messages[0].due_at.value() - (now + 1h)) < 1min);
  CHECK(std::chrono::abs(messages[0].expires_at.value() - (now + 2h)) < 1min);
}

}  // namespace
}  // namespace peerq::test
