// An asynchronous call with an empty completion handler takes effect, and its result is discarded.

#include <array>
#include <catch2/catch_test_macros.hpp>
#include <chrono>

#include "peerq/consumer.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

TEST_CASE("an empty completion handler discards the result") {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue queue = node.create_queue("jobs").value();
  SECTION("of a send and of an invalid call") {
    queue.send_async("job", {}, {});
    queue.receive_async({.max_messages = 0}, {});
    simulation.run_for(1s);
    CHECK(queue.statistics().value().ready == 1);
  }
  SECTION("of a request that fails") {
    REQUIRE(node.delete_queue("jobs"));
    queue.request_async("job", {}, {});
    simulation.run_for(1s);
    CHECK(node.close());
  }
  SECTION("of a receive from several shards") {
    const Queue other = node.create_queue("other", {.durability = Durability::memory}).value();
    REQUIRE(queue.send("job"));
    node.receive_from_async(std::array{WeightedQueue{queue}, WeightedQueue{other}}, {}, {});
    simulation.run_for(1s);
    CHECK(queue.statistics().value().in_flight == 1);
  }
  SECTION("of stopping a consumer") {
    Consumer consumer(queue, {.executor = [](Task task) { task(); }}, [](const Delivery&) {});
    consumer.stop_async(0ms, {});
    simulation.run_for(1s);
    REQUIRE(queue.send("job"));
    simulation.run_for(1s);
    CHECK(queue.statistics().value().ready == 1);
  }
}

}  // namespace
}  // namespace peerq::test
