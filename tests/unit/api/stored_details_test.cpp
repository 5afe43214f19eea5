// Sessions store the engine's replies, so their details are replicated state and must never change. They are
// reworded for callers by their text.

#include <catch2/catch_test_macros.hpp>
#include <memory>
#include <string_view>

#include "api/node_state.hpp"
#include "call/replies.hpp"
#include "peerq/engine/queue/sessions.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::test {

TEST_CASE("the engine's stored details keep their text, and callers see them reworded") {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue jobs = node.create_queue("jobs").value();
  const QueueId source = detail::Access::handle(jobs)->id;
  const QueueId target = detail::Access::handle(node.create_queue("other").value())->id;
  const Queue failing = node.create_queue("failing", {.dead_letter_queue = "jobs"}).value();
  for (int i = 0; i < 5; ++i) {
    REQUIRE(failing.send("body"));
    REQUIRE(failing.receive().value().at(0).reject());
  }
  const auto check = [&](const engine::CommandBody& command, const char* stored, const char* shown) {
    const auto request = node::make_command(command);
    request->shard = data_shard;
    detail::Access::state(node)->service()->call(request);
    CHECK(request->reply.detail == stored);
    CHECK(request->error.detail == shown);
  };
  engine::StartRedrive redrive{};
  redrive.queue = redrive.target = source;
  check(redrive, "a queue is not redriven to itself",
        "a queue cannot be redriven to itself; choose another target");
  simulation.run_for(std::chrono::seconds(1));
  REQUIRE(jobs.redrive({.target = "other", .rate = 1}));
  redrive.target = target;
  check(redrive, "a redrive of this queue is under way; stop it first",
        "a redrive of this queue is already running; wait for it or stop it");
  engine::ChangeGroup park{};
  park.queue = source;
  park.group_id = as_bytes(std::string_view("group"));
  park.verb = engine::GroupVerb::park;
  check(park, "only groups of a FIFO queue are parked; pause it",
        "only a group of a FIFO queue can be parked; pause the group instead");

  const Error foreign = engine::foreign_session();
  CHECK(foreign.detail == "the session is another user's");
  CHECK(node::explain_reply(foreign.code, foreign.detail).detail == "the session belongs to another user");
  CHECK(engine::Transact::name_of_erase(2, "jobs") == "delete 2 of queue jobs");
  CHECK(node::explain_reply(errc::queue_full, "max_bytes is 10").detail ==
        "the queue has no room for the messages: `max_bytes` is 10");
  CHECK(
      node::explain_reply(errc::queue_full, "subscriber \"max_bytes\" is full; its max_bytes is 10").detail ==
      "subscriber \"max_bytes\" is full; its `max_bytes` is 10");
  CHECK(jobs.cancel_by_key("").error().detail == "`unique_key` must have 1 to 128 bytes");
  CHECK(node::explain_reply(errc::in_use, "a text of a later version").detail == "a text of a later version");
}

}  // namespace peerq::test
