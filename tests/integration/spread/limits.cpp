// The limits that the parts of a queue share, and the errors that explain them (S84).

#include <string>
#include <vector>

#include "integration/spread/spread.hpp"
#include "integration/support/opened.hpp"

namespace peerq::test {

TEST_CASE("queue_full says that one part has reached its share (S84)", "[ways]") {
  Opened opened;
  const Queue queue = opened.create("jobs", spread_over(6, {.max_messages = 60}));
  const std::vector<Message> ten(10, {"x", {.group_id = "busy"}});
  send_all(queue, ten);
  const Error error = queue.send("x", {.group_id = "busy"}).error();
  CHECK(error == errc::queue_full);
  CHECK(error.detail ==
        "a part of queue \"jobs\" has reached its share of the queue's limits; `max_messages` is 60");
  CHECK(queue.send_each(ten, {.atomic = true}).error().detail ==
        "the queue has no room for the messages: `max_messages` is 10 in this part, "
        "which is its share of the queue's limit");
}

TEST_CASE("each part stores its share of max_bytes (S84)", "[ways]") {
  Opened opened;
  QueueOptions options = spread_over(3);
  options.max_message_size = 2'000;
  options.max_bytes = 13'500;
  const Queue queue = opened.create("jobs", options);
  const std::string body(1'000, 'x');
  for (int i = 0; i < 4; ++i) REQUIRE(queue.send(body, {.group_id = "busy"}));
  CHECK(queue.send(body, {.group_id = "busy"}).error() == errc::queue_full);
  for (const Message& message : one_per_group(40)) {
    const Error error = queue.send(body, message.options).error();
    CHECK((error == errc::ok || error == errc::queue_full));
  }
  CHECK(drain_bodies(queue).size() == 12);
  CHECK(queue.send(body, {.group_id = "busy"}));
}

TEST_CASE("each part leases its share of max_in_flight, rounded up (S84)", "[ways]") {
  Opened opened;
  const Queue queue = opened.create("jobs", spread_over(3, {.max_in_flight = 5}));
  send_all(queue, one_per_group(60));
  std::vector<Delivery> held;
  for (auto got = queue.receive().value(); !got.empty(); got = queue.receive().value())
    held.push_back(got[0]);
  REQUIRE(held.size() == 6);
  REQUIRE(queue.erase(held[0].receipt()));
  const auto next = queue.receive({.max_messages = 10}).value();
  REQUIRE(next.size() == 1);
  CHECK(next[0].id().incarnation == held[0].id().incarnation);
}

TEST_CASE("content_based_deduplication is fixed only on several shards, and the error says so (S84)",
          "[ways]") {
  Opened opened;
  const auto enable = [](QueueOptions& options) { options.content_based_deduplication = true; };
  REQUIRE(opened.node.create_queue("narrow", spread_fifo(1)));
  REQUIRE(opened.node.create_queue("wide", spread_fifo(2)));
  CHECK(opened.node.edit_queue("narrow", enable));
  const Error error = opened.node.edit_queue("wide", enable).error();
  CAPTURE(error.text());
  CHECK(error == errc::invalid_argument);
  CHECK(error.detail.contains("because the queue lies on several shards"));
}

TEST_CASE("the messages of a failed part get the detail of its error (S80)", "[ways]") {
  Opened opened;
  const Queue queue = opened.create("jobs", spread_over(2, {.max_messages = 8, .overflow = Overflow::block}));
  // In a session, a part takes all of its messages or none.
  const Session session = opened.node.open_session().value();
  std::vector<Message> batch = one_per_group(3);
  batch.resize(8, {"x", {.group_id = "0"}});
  const auto results = queue.in(session.request(1)).send_each(batch).value();
  int refused = 0;
  for (const auto& result : results) refused += result ? 0 : 1;
  const std::string expected =
      "the send can never fit: it needs room for " + std::to_string(refused) +
      " at once, but the queue's `max_messages` is 4 in this part, which is its share of the queue's limit";
  CHECK(refused < 8);
  CHECK(results.front().error().detail == expected);
  CHECK(results.back().error().detail == expected);
}

}  // namespace peerq::test
