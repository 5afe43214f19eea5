// A consumer's bookkeeping, in virtual time or without a node.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "api/consumer/dispatch_order.hpp"
#include "api/node_state.hpp"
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
  detail::HeldSet held(&detail::Held::pipeline_position);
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

TEST_CASE("S94 a consumer names a job before each attempt after the third, unless it has a failure reason") {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue queue = node.create_queue("jobs").value();
  const std::string id = to_string(queue.send("job").value().id);
  const auto warnings = [&] {
    return std::ranges::count_if(simulation.observer()->lines(LogLevel::warning), [&](const auto& line) {
      return line.starts_with("queue jobs: starting attempt ") &&
             line.find(" of message " + id + ";") != std::string::npos;
    });
  };
  std::vector<std::ptrdiff_t> seen_by_attempt;
  const Consumer consumer(queue, [&](const Delivery& job) -> Outcome {
    seen_by_attempt.push_back(warnings());
    if (job.receive_count() == 7) return done;
    return job.receive_count() == 5 ? retry("a reason") : retry();
  });
  simulation.run_for(2min);
  CHECK(seen_by_attempt == std::vector<std::ptrdiff_t>{0, 0, 0, 1, 2, 2, 2});
}

}  // namespace
}  // namespace peerq::test
