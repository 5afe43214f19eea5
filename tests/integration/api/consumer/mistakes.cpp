// Mistakes in the use of a consumer are reported, and harm no other message.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>

#include "integration/support/opened.hpp"
#include "peerq/asio.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"

namespace peerq::test {
namespace {

struct NodeWithJobs : LoggedNode {
  Queue queue = make_queue(node, "jobs");
};

struct ThrowingIntCodec {
  static std::string encode(int value) { return std::to_string(value); }
  static std::optional<int> decode(std::string_view body) {
    if (body == "bad") throw std::invalid_argument("not a number");
    return std::stoi(std::string(body));
  }
};

TEST_CASE("a message whose decoding throws is rejected alone", "[api][consumer]") {
  NodeWithJobs test;
  const Queue dead = test.node.create_queue("dead", {.type = QueueType::fifo}).value();
  const Queue queue =
      test.node.create_queue("numbers", {.type = QueueType::fifo, .dead_letter_queue = "dead"}).value();
  for (const char* body : {"1", "bad", "2"}) REQUIRE(queue.send(body, {.group_id = "group"}));
  const TypedQueue<int, ThrowingIntCodec> numbers(queue);
  std::atomic<int> digits = 0;
  const auto append = [&](int digit) { digits = digits * 10 + digit; };
  std::optional<Consumer> consumer;
  SECTION("by a handler") { consumer = numbers.consume({}, append); }
  SECTION("by a coroutine") {
    consumer = numbers.consume({}, [&](int digit) -> boost::asio::awaitable<void> {
      append(digit);
      co_return;
    });
  }
  SECTION("by a receive") {
    for (const auto& received : numbers.receive({.max_messages = 10}).value()) {
      append(received.value);
      CHECK(received.delivery.erase());
    }
  }
  REQUIRE(eventually([&] { return digits == 12; }));
  const Delivery rejected = await_delivery(dead);
  CHECK(rejected.body() == "bad");
  CHECK(rejected.failure().last_error == "the body is not what this queue's codec expects: not a number");
}

TEST_CASE("a consumer without on_error logs why it has ended", "[api][consumer]") {
  NodeWithJobs test;
  const auto handler = [](const Delivery&) {};
  const auto lines = [&](const std::string& cause) {
    return test.log->count(LogLevel::error, "queue jobs: the consumer has ended: " + cause);
  };
  SECTION("bad options") {
    const Consumer consumer(test.queue, {.concurrency = 0}, handler);
    CHECK(lines(consumer.status().error().text()) == 1);
  }
  SECTION("a deleted queue") {
    const Consumer consumer(test.queue, handler);
    REQUIRE(test.node.delete_queue("jobs"));
    CHECK(eventually([&] { return !consumer.status() && lines(consumer.status().error().text()) == 1; }));
  }
  SECTION("but not after a close") {
    const Consumer consumer(test.queue, handler);
    REQUIRE(test.node.close());
    CHECK(lines("") == 0);
  }
  CHECK(test.log->count(LogLevel::warning, "consumer") == 0);
}

}  // namespace
}  // namespace peerq::test
