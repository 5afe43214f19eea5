// Timing guarantees of a node (S3, S10, S56, S65). Virtual time allows exact checks, unlike real clocks.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <optional>
#include <stop_token>
#include <utility>
#include <vector>

#include "peerq/peerq.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::testkit {
namespace {

using namespace std::chrono_literals;

TEST_CASE("S3 a delayed message reaches a waiting receiver at most 100 ms after its due time") {
  const Durability durability = GENERATE(Durability::sync, Durability::memory);
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    Simulation sim({.seed = seed});
    auto node = open_node(sim).value();
    const auto queue = node.create_queue("q", {.durability = durability}).value();
    for (const Milliseconds delay : std::vector<Milliseconds>{1ms, 70ms, 5s, 1h}) {
      const SteadyTime due = sim.clock()->steady() + delay;
      queue.send("x", {.delay = delay}).value();
      REQUIRE(queue.receive_and_delete({.wait = 2h}).value().size() == 1);
      const auto late = std::chrono::duration_cast<Microseconds>(sim.clock()->steady() - due);
      INFO("seed " << seed << ", a delay of " << delay.count() << " ms: " << late.count() << " us late");
      CHECK(late >= -2ms);  // stamps are whole milliseconds
      CHECK(late <= 100ms);
    }
  }
}

TEST_CASE("S10 receivers keep waiting while a queue is paused, and are served when it resumes") {
  std::size_t served = 0;
  Simulation sim;
  auto node = open_node(sim).value();
  const auto queue = node.create_queue("q").value();
  const auto count = [&](const Result<std::vector<Delivery>>& got) { served += got.value().size(); };
  queue.receive_async({.wait = 1h}, count);
  sim.run_for(1s);
  queue.pause().value();
  queue.send("x").value();
  queue.send("y").value();
  queue.receive_async({.wait = 1h}, count);
  sim.run_for(10min);
  CHECK(served == 0);
  queue.resume().value();
  sim.run_for(1s);
  CHECK(served == 2);
}

TEST_CASE("S10 messages expire on time in a paused queue") {
  Simulation sim;
  auto node = open_node(sim).value();
  const auto queue = node.create_queue("q", {.retention = 1h}).value();
  queue.send("mortal", {.time_to_live = 30s}).value();
  queue.send("retained").value();
  queue.pause().value();
  sim.run_for(31s);
  CHECK(queue.statistics().value().expired == 1);
  sim.run_for(1h);
  CHECK(queue.statistics().value().expired == 2);
}

TEST_CASE("S56 destroying a node without close takes at most 100 ms, and leaves its leases to expire") {
  int ends = 0;
  Simulation sim({.disk = {.log_sync = {10ms, 20ms}}});
  {
    std::optional<Node> node = open_node(sim).value();
    const auto queue = node->create_queue("q", {.visibility_timeout = 1min}).value();
    queue.send("x").value();
    REQUIRE(queue.receive().value().size() == 1);
    queue.send_async("in flight", {}, [&](const Result<Sent>&) { ++ends; });
    const SteadyTime begun = sim.clock()->steady();
    node.reset();
    CHECK(sim.clock()->steady() - begun <= 100ms);
    CHECK(ends == 1);
  }
  sim.boot();
  auto node = open_node(sim).value();
  const auto queue = node.open_queue("q").value();
  CHECK(queue.statistics().value().in_flight == 1);
  sim.run_for(75s);
  CHECK(queue.statistics().value().in_flight == 0);
}

TEST_CASE("S65 a handler's stop token fires a tenth of the lease, at most 5 s, before the lease ends") {
  struct Expected {
    Milliseconds lease;
    Milliseconds margin;
  };
  const Expected expected = GENERATE(Expected{10s, 1s}, Expected{100s, 5s});
  Simulation sim;
  std::vector<Task> handlers;
  Milliseconds left{0};
  auto node = open_node(sim).value();
  const auto queue = node.create_queue("q", {.visibility_timeout = expected.lease}).value();
  const auto collect = [&](Task task) { handlers.push_back(std::move(task)); };
  const Consumer consumer(queue, {.extend = false, .executor = collect},
                          [&](const Delivery& delivery, const std::stop_token& lost) {
                            while (!lost.stop_requested() && delivery.lease_left() > 0ms) sim.run_for(10ms);
                            left = delivery.lease_left();
                          });
  queue.send("slow").value();
  sim.run_for(1s);
  REQUIRE(handlers.size() == 1);
  handlers.front()();
  CHECK(left <= expected.margin);
  CHECK(left >= expected.margin - 20ms);
  CHECK(consumer.statistics().leases_lost == 1);
}

}  // namespace
}  // namespace peerq::testkit
