// What a client reports when a server of the first release cannot serve a call.

#include <catch2/catch_test_macros.hpp>
#include <chrono>

#include "api/calls.hpp"
#include "peerq/detail/tool_support.hpp"
#include "support/net/simulated_server.hpp"

namespace peerq::test {

TEST_CASE("a server that is too old for a backup or for spread queues is reported as such") {
  SimulatedServer served;
  use_server_without_features(served);
  const Error backup = detail::query(*detail::Access::state(served.client),
                                     {.question = port::Question::backup}, std::chrono::seconds(30))
                           .error();
  CHECK(backup == errc::not_supported);
  CHECK(backup.detail ==
        "the server is too old to send a backup; run peerq backup DIRECTORY TO on its machine instead");
  CHECK(served.client.create_queue("jobs", {.placement = QueuePlacement::spread}).error().detail ==
        "the server is too old for spread queues");
}

TEST_CASE("only a query that names a schedule gets its message") {
  SimulatedServer served;
  const Queue queue = served.client.create_queue("jobs").value();
  queue.put_schedule("a", {.specification = "@yearly", .body = "first"}).value();
  queue.put_schedule("b", {.specification = "@yearly", .body = "second"}).value();
  CHECK(detail::read_schedule(queue, "b").value().value_or(ScheduleOptions()).body == "second");
  CHECK_FALSE(detail::read_schedule(queue, "aa").value().has_value());
  // Released servers ignore `max` in this query, so a client may send any value.
  const auto listed =
      detail::query(*detail::Access::handle(queue), {.question = port::Question::schedules, .max = 1})
          .value();
  REQUIRE(listed.schedules.size() == 2);
  CHECK(listed.schedules.front().payload.empty());
}

TEST_CASE("an old server is asked for the list of schedules, but not for their messages") {
  SimulatedServer served;
  const Queue queue = served.client.create_queue("jobs").value();
  queue.put_schedule("yearly", {.specification = "@yearly", .body = "report"}).value();
  CHECK(detail::read_schedule(queue, "yearly").value().value_or(ScheduleOptions()).body == "report");
  // The server behind this link would still answer, as the upgraded leader of an old follower does.
  use_server_without_features(served);
  CHECK(detail::read_schedule(queue, "yearly").error() == errc::not_supported);
  CHECK(queue.schedules().value().size() == 1);
}

}  // namespace peerq::test
