// oldest_age counts the time that a message has waited for a receiver, excluding delays.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <string>

#include "peerq/testkit/node.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

struct AgingQueue {
  /// In whole minutes: calls take a little virtual time too.
  static std::int64_t age_of(const Queue& of) {
    return std::chrono::round<std::chrono::minutes>(of.statistics().value().oldest_age.value()).count();
  }
  std::int64_t age() const { return age_of(queue); }

  testkit::Simulation sim;
  Node node = testkit::open_node(sim).value();
  Queue queue = node.create_queue("work", {.visibility_timeout = 1h, .dead_letter_queue = "failed"}).value();
};

TEST_CASE("oldest_age does not count the delay of a send") {
  AgingQueue aging;
  REQUIRE(aging.queue.send("later", {.delay = 10min}));
  aging.sim.run_for(9min);
  CHECK(aging.age() == 0);
  aging.sim.run_for(3min);
  CHECK(aging.age() == 2);
}

TEST_CASE("oldest_age does not count the delay of a retry") {
  const QueueType type = GENERATE(QueueType::standard, QueueType::fifo);
  AgingQueue aging;
  const Queue queue = aging.node.create_queue("retries", {.type = type}).value();
  REQUIRE(queue.send("fails", {.group_id = "g"}));
  REQUIRE(queue.receive().value().at(0).nack({.delay = 10min}));
  aging.sim.run_for(9min);
  CHECK(AgingQueue::age_of(queue) == 0);
  aging.sim.run_for(3min);
  CHECK(AgingQueue::age_of(queue) == 2);
}

TEST_CASE("oldest_age does not count the time in another queue") {
  AgingQueue aging;
  const Queue failed = aging.node.open_queue("failed").value();
  REQUIRE(aging.queue.send("fails"));
  aging.sim.run_for(5min);
  REQUIRE(aging.queue.receive().value().at(0).reject());
  aging.sim.run_for(3min);
  CHECK(AgingQueue::age_of(failed) == 3);
  REQUIRE(failed.redrive());
  aging.sim.run_for(1min);
  CHECK(aging.age() == 1);
}

TEST_CASE("oldest_age finds the longest wait behind a message with a longer delay") {
  const std::string group = GENERATE("", "g");
  const auto shorter = GENERATE(0min, 2min);
  AgingQueue aging;
  REQUIRE(aging.queue.send("long", {.delay = 10min, .group_id = group}));
  REQUIRE(aging.queue.send("short", {.delay = shorter, .group_id = group}));
  aging.sim.run_for(11min);
  CHECK(aging.age() == 11 - shorter.count());
}

TEST_CASE("oldest_age finds a message in flight behind a delayed one") {
  AgingQueue aging;
  REQUIRE(aging.queue.send("later", {.delay = 1h}));
  aging.sim.run_for(5min);
  REQUIRE(aging.queue.send("now"));
  const auto held = aging.queue.receive().value();
  aging.sim.run_for(3min);
  CHECK(aging.age() == 3);
}

}  // namespace
}  // namespace peerq::test
