// What a client reports when its server is of a release before the last.

#include <catch2/catch_test_macros.hpp>
#include <chrono>

#include "api/calls.hpp"
#include "support/net/simulated_server.hpp"

namespace peerq::test {

TEST_CASE(
    "S53 a client's calls fail at once, and change nothing, if its server returns with an old release") {
  SimulatedServer served;
  use_server_of_0_5(served);
  const SteadyTime began = served.simulation.clock()->steady();
  const Error error = served.client.create_queue("jobs").error();
  CHECK(error == errc::version_mismatch);
  CHECK(error.detail.contains("the server runs a peerq release before 0.6.0"));
  CHECK(served.simulation.clock()->steady() - began < std::chrono::seconds(3));
  CHECK(served.node.list_queues().value().empty());
}

TEST_CASE("only a query that names a schedule gets its message") {
  SimulatedServer served;
  const Queue queue = served.client.create_queue("jobs").value();
  queue.put_schedule("a", {.specification = "@yearly", .body = "first"}).value();
  queue.put_schedule("b", {.specification = "@yearly", .body = "second"}).value();
  CHECK(queue.get_schedule("b").value().value_or(ScheduleOptions()).body == "second");
  CHECK_FALSE(queue.get_schedule("aa").value().has_value());
  const auto listed = detail::query(*detail::Access::handle(queue), node::ListSchedules{}).value();
  REQUIRE(listed.size() == 2);
  CHECK(listed.front().payload.empty());
}

}  // namespace peerq::test
