// A node returns disk space by itself. It runs on a real directory, in virtual time.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <chrono>
#include <filesystem>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "harness/storage/disk_usage.hpp"
#include "harness/storage/virtual_time_node.hpp"
#include "peerq/peerq.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

struct ShrinkingNode {
  static constexpr std::size_t messages = 6'000;
  /// The reserves of the smallest memory budget take 5 MiB.
  static constexpr std::uint64_t settled_bytes_max = std::uint64_t{8} << 20;

  static std::string body(std::size_t number) { return std::string(3'000, 'b') + std::to_string(number); }

  static void fill(const Queue& queue, std::size_t count = messages) {
    for (std::size_t first = 0; first < count; first += 100) {
      std::vector<Message> batch;
      for (std::size_t number = first; number < first + 100; ++number) batch.push_back({body(number), {}});
      queue.send_each(batch).value();
    }
  }

  /// Deletes all messages, except that every `spacing`-th stays leased.
  static void drain(const Queue& queue, std::size_t spacing = 0) {
    for (std::size_t number = 0;;) {
      std::vector<Delivery> received = queue.receive({.max_messages = 100}).value();
      if (received.empty()) return;
      std::erase_if(received, [&](const Delivery&) { return spacing != 0 && number++ % spacing == 0; });
      queue.erase(received).value();
    }
  }

  std::uint64_t bytes() const { return disk_usage(directory); }
  std::uint64_t counter(const std::string& name) const { return simulation.observer()->counter(name); }

  /// Whether the directory settles within a minute, with a call of `meanwhile` every 100 ms.
  template <class Meanwhile>
  bool settles(Meanwhile meanwhile) {
    REQUIRE(bytes() > 2 * settled_bytes_max);
    for (int tick = 0; tick < 600; ++tick) {
      meanwhile();
      simulation.run_for(100ms);
      if (bytes() < settled_bytes_max) return true;
    }
    return false;
  }
  bool settles() {
    return settles([] {});
  }

  TemporaryDirectory scratch;
  std::string directory = scratch.inside("data");
  testkit::Simulation simulation;
  Node node =
      open_in_virtual_time(simulation, {.directory = directory, .memory_budget = limits::memory_budget_min})
          .value();
};

TEST_CASE("a drained node that is idle returns its disk space, and then writes nothing more") {
  const Durability durability = GENERATE(Durability::sync, Durability::interval);
  ShrinkingNode test;
  // A node warns at its start if the address space is small, as it is under an emulator.
  const auto warnings_at_start = test.simulation.observer()->lines(LogLevel::warning);
  const Queue queue = test.node.create_queue("orders", {.durability = durability}).value();
  ShrinkingNode::fill(queue);
  ShrinkingNode::drain(queue);
  REQUIRE(test.settles());
  test.simulation.run_for(1min);
  const auto activity = [&] {
    return std::tuple(test.counter("disk.shrinks"), test.counter("log.commits"),
                      std::filesystem::last_write_time(test.directory + "/state/data.mdb"));
  };
  const auto settled = activity();
  test.simulation.run_for(1h);
  CHECK((activity() == settled));
  CHECK(test.simulation.observer()->lines(LogLevel::warning) == warnings_at_start);
}

TEST_CASE("a drained node returns its disk space while it serves, and keeps it low") {
  ShrinkingNode test;
  const Queue queue = test.node.create_queue("orders").value();
  ShrinkingNode::fill(queue);
  ShrinkingNode::drain(queue);
  const auto serve = [&] {
    queue.send("trickle").value();
    REQUIRE(queue.receive_and_delete().value().size() == 1);
  };
  REQUIRE(test.settles(serve));
  std::uint64_t most = 0;
  for (int tick = 0; tick < 1'200; ++tick) {
    serve();
    test.simulation.run_for(100ms);
    most = std::max(most, test.bytes());
  }
  CHECK(most < ShrinkingNode::settled_bytes_max * 3 / 2);
}

TEST_CASE("a node returns its disk space around scattered messages, which stay intact") {
  ShrinkingNode test;
  const Queue queue = test.node.create_queue("orders", {.visibility_timeout = 5min}).value();
  ShrinkingNode::fill(queue);
  ShrinkingNode::drain(queue, 20);
  REQUIRE(test.settles());
  test.simulation.run_for(10min);
  std::set<std::string> bodies;
  while (bodies.size() < ShrinkingNode::messages / 20) {
    const auto received = queue.receive({.max_messages = 100}).value();
    REQUIRE_FALSE(received.empty());
    for (const Delivery& delivery : received) bodies.emplace(delivery.body());
  }
  for (std::size_t number = 0; number < ShrinkingNode::messages; number += 20)
    REQUIRE(bodies.contains(ShrinkingNode::body(number)));
}

TEST_CASE("a node returns its disk space after a purge or the deletion of a queue, beside an old message") {
  const bool deletes_queue = GENERATE(false, true);
  ShrinkingNode test;
  const Queue queue = test.node.create_queue("orders").value();
  const Queue other = test.node.create_queue("other").value();
  ShrinkingNode::fill(queue);
  other.send("old").value();
  test.simulation.run_for(1min);
  if (deletes_queue) {
    test.node.delete_queue("orders").value();
  } else {
    (void)queue.purge().value();
  }
  REQUIRE(test.settles());
  CHECK(other.receive().value().at(0).body() == "old");
}

TEST_CASE("a payload that the last entry read from the disk does not keep a node from shrinking") {
  ShrinkingNode test;
  const Queue queue = test.node.create_queue("orders").value();
  const Queue other = test.node.create_queue("other", {.visibility_timeout = 1h}).value();
  other.send("old").value();
  ShrinkingNode::fill(queue);
  ShrinkingNode::drain(queue);
  const auto received = other.receive().value();
  REQUIRE(test.settles());
  CHECK(received.at(0).body() == "old");
}

TEST_CASE("a node that is filled and drained every few seconds does not shrink in between") {
  ShrinkingNode test;
  const Queue queue = test.node.create_queue("orders").value();
  for (int round = 0; round < 8; ++round) {
    ShrinkingNode::fill(queue, 3'000);
    ShrinkingNode::drain(queue);
    test.simulation.run_for(7s);
  }
  CHECK(test.counter("disk.shrinks") == 0);
  CHECK(test.settles());
}

}  // namespace
}  // namespace peerq::test
