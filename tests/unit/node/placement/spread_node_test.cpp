// Spread queues of a single node over time: the delivery rate, and the space of a drained replica.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

#include "harness/sim/virtual_spread_node.hpp"
#include "harness/storage/disk_usage.hpp"
#include "integration/spread/spread.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

TEST_CASE("each part delivers at its share of the rate (S84)") {
  VirtualSpreadNode test;
  const Queue queue =
      test.create_spread("jobs", {.partitions = 3, .rate = {.per_second_thousandths = 3'000, .burst = 6}});
  const auto check_deliveries = [&](std::size_t parts) {
    CHECK(drain_bodies(queue).size() == 2 * parts);
    test.simulation.run_for(1'200ms);
    CHECK(drain_bodies(queue).size() == parts);
  };
  SECTION("one group") {
    send_all(queue, std::vector<Message>(20, {"x", {.group_id = "busy"}}));
    check_deliveries(1);
  }
  SECTION("all parts") {
    send_all(queue, one_per_group(60));
    check_deliveries(3);
  }
}

TEST_CASE("a single node's status shows the current load of a shard, however rarely it is asked") {
  VirtualSpreadNode test;
  const Queue queue = test.create_spread("jobs", {});
  const auto load = [&] { return test.node.cluster_status().value().shards.at(0).operations_per_second; };
  const auto send_100_per_second = [&] {
    for (int round = 0; round < 25; ++round) {
      send_all(queue, one_per_group(20));
      test.simulation.run_for(200ms);
    }
  };
  send_100_per_second();
  const std::uint64_t first = load();
  CHECK(first >= 80);
  CHECK(first <= 120);
  send_100_per_second();
  test.simulation.run_for(5s);
  CHECK(load() == 0);
}

TEST_CASE("a spread replica returns its disk space after a drain, and keeps what is left", "[shrink]") {
  VirtualSpreadNode test;
  const Queue queue = test.create_spread("jobs", {});
  const Queue other = test.node.create_queue("other", {.beside = "jobs"}).value();
  const auto usage = [&] { return disk_usage(test.scratch.inside("data/shards")); };
  for (int i = 0; i < 32; ++i) send_all(queue, std::vector<Message>(20, {std::string(100'000, 'b'), {}}));
  REQUIRE(other.send("kept"));
  REQUIRE(usage() > 64'000'000);
  REQUIRE(drain_bodies(queue).size() == 640);
  test.simulation.run_for(2min);
  CHECK(usage() < 16'000'000);
  CHECK(drain_bodies(other) == std::vector<std::string>{"kept"});
}

}  // namespace
}  // namespace peerq::test
