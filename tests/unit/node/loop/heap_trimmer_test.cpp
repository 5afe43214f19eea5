// When a node returns the memory that its `memory` queues have used.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <chrono>
#include <string>
#include <vector>

#include "peerq/peerq.hpp"
#include "peerq/testkit/simulation.hpp"
#include "testkit/dependencies_of.hpp"

namespace peerq::test::heap_trimmer {
namespace {

using namespace std::chrono_literals;

struct TrimmingNode {
  Node open() {
    const port::StoreOptions options{.directory = {},
                                     .initial_configuration = detail::initial_configuration()};
    auto parts =
        testkit::dependencies_of(simulation, simulation.disk().open(options, *simulation.entropy()).value());
    parts.trim_heap = [this] { ++trims; };
    return detail::assemble(std::move(parts)).value();
  }
  void fill(int megabytes) const {
    const std::vector<Message> batch(10, Message{.body = std::string(100'000, 'x')});
    for (int i = 0; i < megabytes; ++i) queue.send_all(batch).value();
  }
  void drain() const {
    while (!queue.receive_and_delete({.max_messages = 10}).value().empty()) {
    }
  }

  int trims = 0;
  testkit::Simulation simulation;
  Node node = open();
  Queue queue = node.create_queue("cache", {.durability = Durability::memory}).value();
};

TEST_CASE("the heap is trimmed once after a backlog has left a memory queue") {
  const std::string way = GENERATE("receive", "purge", "delete the queue");
  const auto wait = GENERATE(0s, 60s);
  CAPTURE(way, wait);
  TrimmingNode test;
  test.fill(20);
  test.simulation.run_for(wait);
  CHECK(test.trims == 0);
  if (way == "receive") test.drain();
  if (way == "purge") test.queue.purge().value();
  if (way == "delete the queue") test.node.delete_queue("cache").value();
  test.simulation.run_for(11s);
  CHECK(test.trims == 1);
  test.simulation.run_for(1h);
  CHECK(test.trims == 1);
}

TEST_CASE("the heap is not trimmed after a small backlog, or while a memory queue keeps filling") {
  TrimmingNode test;
  test.fill(10);
  test.drain();
  test.simulation.run_for(1min);
  for (int round = 0; round < 6; ++round) {
    test.fill(20);
    test.drain();
    test.simulation.run_for(3s);
  }
  CHECK(test.trims == 0);
}

}  // namespace
}  // namespace peerq::test::heap_trimmer
