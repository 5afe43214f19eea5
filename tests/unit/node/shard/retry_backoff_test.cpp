// The delay that the leader gives a nack without one.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <vector>

#include "peerq/peerq.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

struct BackoffScene {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();

  Queue with_job(RetryPolicy retry, const SendOptions& options = {}) {
    retry.jitter_thousandths = 0;
    Queue queue = node.create_queue("jobs", {.dead_letter_queue = "dead", .retry = retry}).value();
    queue.send("job", options).value();
    return queue;
  }

  /// Checks that the only message returns after `delay`, to within 200 ms.
  void check_return(const Queue& queue, Milliseconds delay) {
    CAPTURE(delay.count());
    simulation.run_for(delay - 200ms);
    CHECK(queue.statistics().value().ready == 0);
    simulation.run_for(400ms);
    REQUIRE(queue.statistics().value().ready == 1);
  }

  void check_nacks(const Queue& queue, const std::vector<Milliseconds>& delays) {
    for (const Milliseconds delay : delays) {
      queue.receive().value().at(0).nack().value();
      check_return(queue, delay);
    }
  }
};

TEST_CASE("S36 a nack without a delay waits 1 s, and then twice as long each time") {
  BackoffScene scene;
  const std::uint8_t priority = GENERATE(as<std::uint8_t>{}, 0, 4, 9);
  scene.check_nacks(scene.with_job({}, {.priority = priority}), {1s, 2s, 4s});
}

TEST_CASE("S36 a consumer's failures wait as long as nacks, and other jobs pass meanwhile") {
  BackoffScene scene;
  const Queue queue = scene.with_job({});
  for (int i = 0; i < 10; ++i) REQUIRE(queue.send("good"));
  int runs = 0;
  const Consumer consumer(queue, [&](const Delivery& job) { return job.body() == "good" || ++runs > 4; });
  scene.simulation.run_for(800ms);
  CHECK(queue.statistics().value().deleted == 10);
  scene.simulation.run_for(6s);
  CHECK(runs == 3);
  scene.simulation.run_for(1s);
  CHECK(runs == 4);
}

TEST_CASE("S36 the backoff of a receipt or a batch follows the receive count, not the releases") {
  BackoffScene scene;
  const Queue queue = scene.with_job({});
  for (int i = 0; i < 3; ++i) queue.receive().value().at(0).release().value();
  queue.nack(queue.receive().value().at(0).receipt()).value();
  scene.check_return(queue, 1s);
  queue.nack(queue.receive().value()).value();
  scene.check_return(queue, 2s);
}

TEST_CASE("S36 a dead letter backs off too, and so does a message of a group") {
  BackoffScene scene;
  const Queue dead = scene.node.create_queue("dead", {.retry = {.jitter_thousandths = 0}}).value();
  const Queue queue = scene.with_job({}, {.group_id = "g"});
  scene.check_nacks(queue, {1s, 2s});
  queue.receive().value().at(0).reject().value();
  scene.check_nacks(dead, {1s, 2s});
}

TEST_CASE("S36 a base raises the default cap, and no other") {
  BackoffScene scene;
  SECTION("the default") { scene.check_nacks(scene.with_job({.base = 20min}), {20min, 20min}); }
  SECTION("a lower cap") { scene.check_nacks(scene.with_job({.base = 20min, .cap = 3s}), {3s}); }
  SECTION("a cap alone") { scene.check_nacks(scene.with_job({.cap = 1'500ms}), {1s, 1'500ms}); }
}

TEST_CASE("S36 a delay, an extension or a cap of 0 returns the message at once") {
  BackoffScene scene;
  const Queue queue = scene.with_job({});
  queue.receive().value().at(0).nack({.delay = 0ms}).value();
  queue.receive().value().at(0).extend(0ms).value();
  scene.node.update_queue("jobs", QueueOptions{.retry = {.cap = 0ms}}).value();
  queue.receive().value().at(0).nack().value();
  CHECK(queue.receive().value().at(0).receive_count() == 4);
}

}  // namespace
}  // namespace peerq::test
