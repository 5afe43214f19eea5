// A consumer's bookkeeping, in virtual time or without a node.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "api/node_state.hpp"
#include "consumer/dispatch_order.hpp"
#include "peerq/consumer.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

detail::HeldPtr held_under(detail::GroupLease& lease) {
  auto state = std::make_shared<detail::DeliveryState>();
  state->group_id = "group";
  state->group_lease = std::shared_ptr<detail::GroupLease>(&lease, [](detail::GroupLease*) {});
  return std::make_shared<detail::Held>(detail::Access::delivery(std::move(state)));
}

TEST_CASE("S65 a group's new lease is extended although it has the address of a lease that was lost") {
  detail::GroupLease of_running_handler;
  detail::GroupLease reused_by_allocator;
  detail::DispatchOrder order;
  order.add(held_under(of_running_handler));
  REQUIRE(order.take()->begun);
  {
    const auto lost = held_under(reused_by_allocator);
    order.add(lost);
    lost->renewal().extend_after = SteadyTime::never();
    REQUIRE(order.drop_lease_of(*lost).size() == 1);
  }
  const auto first = held_under(reused_by_allocator);
  const auto second = held_under(reused_by_allocator);
  order.add(first);
  order.add(second);
  CHECK(first->renewal().extend_after == SteadyTime());
  CHECK(&first->renewal() == &second->renewal());
}

TEST_CASE("a message leaves one set of held messages and stays in the other") {
  detail::GroupLease lease;
  const std::vector messages{held_under(lease), held_under(lease), held_under(lease)};
  detail::HeldSet held(&detail::Held::driver_position);
  detail::HeldSet watched(&detail::Held::keeper_position);
  for (const auto& message : messages) {
    held.insert(message);
    watched.insert(message);
  }
  for (const std::size_t index : {0U, 0U, 2U}) watched.erase(*messages[index]);
  REQUIRE(watched.size() == 1);
  CHECK(*watched.begin() == messages[1]);
  watched.erase(*messages[1]);
  for (const auto& message : messages) {
    CHECK(held.contains(*message));
    CHECK_FALSE(watched.contains(*message));
  }
}

TEST_CASE("a consumer goes on if its executor runs a task twice") {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue queue = node.create_queue("jobs").value();
  for (int i = 0; i < 3; ++i) REQUIRE(queue.send("job"));
  const auto run_twice = [](Task task) {
    task();
    task();
  };
  const Consumer consumer(queue, {.executor = run_twice}, [](const Delivery&) {});
  simulation.run_for(1s);
  CHECK(consumer.statistics().handled == 3);
  CHECK(queue.statistics().value().deleted == 3);
}

TEST_CASE("a consumer whose executor drops its tasks releases their messages when it stops") {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue queue = node.create_queue("jobs").value();
  REQUIRE(queue.send("job"));
  Consumer consumer(queue, {.executor = [](const Task&) {}}, [](const Delivery&) {});
  simulation.run_for(1s);
  REQUIRE(queue.statistics().value().in_flight == 1);
  CHECK(consumer.stop_within(1s));
  CHECK(queue.statistics().value().ready == 1);
}

TEST_CASE("by default, a stop releases a running job 25 s later, before Kubernetes would kill it") {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue queue = node.create_queue("jobs").value();
  const Queue empty = node.create_queue("empty").value();
  REQUIRE(queue.send("job"));
  Consumer* self = nullptr;
  Consumer consumer(queue, [&](const Delivery&, const std::stop_token& stop) {
    self->stop();
    CHECK(empty.receive({.wait = 20s}));
    CHECK(empty.receive({.wait = 4s}));
    CHECK_FALSE(stop.stop_requested());
    CHECK(empty.receive({.wait = 2s}));
    CHECK(stop.stop_requested());
  });
  self = &consumer;
  simulation.run_for(29s);
  CHECK(queue.statistics().value().ready == 1);
}

/// Leases up to four messages and lets the leases expire, as a killed consumer does.
void lose_leases(testkit::Simulation& simulation, const Queue& queue, int times) {
  for (int i = 0; i < times; ++i) {
    REQUIRE(!queue.receive({.max_messages = 4, .visibility_timeout = 1s}).value().empty());
    simulation.run_for(2s);
  }
}

TEST_CASE("S71 after three expired leases in a row, a consumer names each job and holds no other beside it") {
  const int expired = GENERATE(2, 3);
  const ConsumerOptions options =
      GENERATE(ConsumerOptions{.concurrency = 4}, ConsumerOptions{.concurrency = 1, .prefetch = 3});
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue queue = node.create_queue("jobs").value();
  for (int i = 0; i < 4; ++i) REQUIRE(queue.send("job"));
  lose_leases(simulation, queue, expired);
  std::vector<Task> tasks;
  ConsumerOptions stalled = options;
  stalled.executor = [&tasks](Task task) { tasks.push_back(std::move(task)); };
  const Consumer consumer(queue, stalled, [](const Delivery&) {});
  simulation.run_for(1s);
  CHECK(queue.statistics().value().in_flight == (expired == 3 ? 1 : 4));
  while (!tasks.empty()) {
    for (Task& task : std::exchange(tasks, {})) task();
    simulation.run_for(1s);
  }
  CHECK(queue.statistics().value().deleted == 4);
  const auto named = std::ranges::count_if(
      simulation.observer()->lines(LogLevel::warning),
      [](const auto& line) { return line.starts_with("queue jobs: starting attempt 4 "); });
  CHECK(named == (expired == 3 ? 4 : 0));
}

TEST_CASE("S71 a worker keeps a last attempt only beside jobs that cannot have caused the crash") {
  const bool follows_crash = GENERATE(false, true);
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue queue = node.create_queue("jobs", {.max_receives = 3}).value();
  REQUIRE(queue.send("last"));
  lose_leases(simulation, queue, 1);
  const Delivery last = queue.receive().value().at(0);
  REQUIRE(queue.send("slow"));
  lose_leases(simulation, queue, follows_crash ? 1 : 0);
  std::vector<std::string> started;
  int times_leased = 0;
  const auto post = [&simulation](Task task) { simulation.scheduler().after(0ns, std::move(task)); };
  const Consumer consumer(queue, {.concurrency = 2, .executor = post}, [&](const Delivery& job) {
    started.emplace_back(job.body());
    if (job.body() != "slow") return;
    REQUIRE(last.extend(1ms));
    simulation.run_for(2s);
    for (int look = 0; look < 20; ++look) {
      simulation.run_for(37ms);
      times_leased += queue.statistics().value().in_flight == 2 ? 1 : 0;
    }
    CHECK(started.size() == 1);
  });
  simulation.run_for(5s);
  CHECK((follows_crash ? times_leased <= 2 : times_leased == 20));
  CHECK(started == std::vector<std::string>{"slow", "last"});
}

TEST_CASE("S71 a consumer dead-letters a job after ten expired leases, but only if they are in a row") {
  const int expired = GENERATE(9, 10);
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue dead = node.create_queue("dead").value();
  const Queue queue = node.create_queue("jobs", {.dead_letter_queue = "dead"}).value();
  REQUIRE(queue.send("job"));
  lose_leases(simulation, queue, 5);
  REQUIRE(queue.receive({.max_messages = 1}).value().at(0).nack({.delay = 1s, .reason = "an outage"}));
  simulation.run_for(1s);
  lose_leases(simulation, queue, expired);
  int runs = 0;
  const Consumer consumer(queue, [&runs](const Delivery&) { ++runs; });
  simulation.run_for(1s);
  CHECK(runs == (expired == 9 ? 1 : 0));
  CHECK(dead.statistics().value().ready == (expired == 9 ? 0 : 1));
}

}  // namespace
}  // namespace peerq::test
