// Limits of messages, results and schedules count attributes too (S13).

#include <catch2/catch_test_macros.hpp>
#include <string>
#include <vector>

#include "peerq/backup.hpp"
#include "peerq/peerq.hpp"
#include "peerq/testkit/node.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::testkit {
namespace {

TEST_CASE("S13 attributes count towards the size of a message, a schedule and a worker's result") {
  Simulation sim;
  auto node = open_node(sim).value();
  const Queue queue = node.create_queue("q", {.max_message_size = limits::max_message_size_max}).value();
  const auto attributes = [](std::size_t size) { return Attributes{{"k", std::string(size - 1, 'x')}}; };
  const Attributes most = attributes(limits::max_message_size_max);
  const Attributes more = attributes(limits::max_message_size_max + 1);
  CHECK(queue.send("", {.attributes = more}).error() == errc::message_too_large);
  CHECK(queue.send("x", {.attributes = most}).error() == errc::message_too_large);
  ScheduleOptions schedule{.specification = "every 1h", .message = {.attributes = more}};
  CHECK(queue.put_schedule("s", schedule).error() == errc::message_too_large);
  queue.send("question").value();
  const Delivery delivery = queue.receive().value().at(0);
  CHECK(delivery.done("", more).error() == errc::message_too_large);
  CHECK(delivery.done("x", most).error() == errc::message_too_large);
  CHECK(delivery.done("", most));
}

TEST_CASE("S13 a schedule whose message is too large for its queue is rejected before any write") {
  Simulation sim;
  auto node = open_node(sim).value();
  const Queue queue = node.create_queue("q", {.max_message_size = 1'000}).value();
  const auto before = sim.observer()->counter("log.bytes");
  ScheduleOptions schedule{.specification = "every 1h", .body = std::string(1'001, 'x')};
  const Error refused = queue.put_schedule("s", schedule).error();
  CHECK(refused == errc::message_too_large);
  CHECK(refused.detail ==
        "the message has 1001 bytes, more than the queue's `max_message_size` of 1000 bytes");
  CHECK(sim.observer()->counter("log.bytes") == before);
  schedule.body.pop_back();
  CHECK(queue.put_schedule("s", schedule));
}

TEST_CASE("the largest possible batch with the most attributes is not mistaken for corruption") {
  test::TemporaryDirectory directory;
  auto node = Node::open({.data_dir = directory.path()}).value();
  const Queue queue = node.create_queue("q").value();
  Attributes attributes;
  for (std::size_t i = 0; i < limits::attributes_max; ++i) attributes.emplace(std::to_string(i + 10), "");
  // One message and its duplicates store so little that no checkpoint runs meanwhile.
  const Message message{std::string(16'600, 'x'), {.attributes = attributes, .deduplication_id = "d"}};
  queue.send_each(std::vector<Message>(limits::send_entries_max, message)).value();
  const auto found = inspect(directory.path(), {.check = true}).value();
  CHECK(found.damage_count == 0);
  for (const auto& damage : found.damages) CHECK(damage.what == "");
}

}  // namespace
}  // namespace peerq::testkit
