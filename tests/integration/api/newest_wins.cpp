// What becomes of a new message that meets older ones: in a full subscriber (S101), under `keep_last` (S97),
// and with content-based deduplication (S17).

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

#include "integration/support/queues.hpp"
#include "peerq/peerq.hpp"
#include "peerq/sqs_rules.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::test::newest_wins {
namespace {

using Texts = std::vector<std::string>;

struct Screen {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  Topic topic = node.declare_topic("prices", {.type = QueueType::standard}).value();

  Queue subscribe(QueueDeclaration queue) const {
    queue.overflow = Overflow::drop_oldest;
    return topic.subscribe("screen", {.queue = std::move(queue)}).value();
  }
  void publish(std::size_t count, const std::string& body, const SendOptions& options = {}) const {
    topic.publish_all(std::vector<Message>(count, {body, options})).value();
  }
};

TEST_CASE("S101 the newest copy waits while a full subscriber handles an older one", "[api]") {
  Screen screen;
  const Queue queue = screen.subscribe({.max_messages = 1});
  screen.publish(1, "running");
  const Delivery running = queue.receive().value().at(0);
  screen.publish(20, "outdated");
  screen.node.transact(Transaction().publish(screen.topic, "newest")).value();
  CHECK(stored_bodies(queue) == Texts{"running", "newest"});
  CHECK(queue.statistics().value().dropped == 20);
  CHECK(queue.send("direct").error() == errc::queue_full);
}

TEST_CASE("S101 a subscriber above its new limit drops the oldest messages in steps", "[api]") {
  Screen screen;
  const std::string group = GENERATE("", "group");
  const Milliseconds delay = GENERATE(0ms, 3'600'000ms);
  screen.subscribe({});
  screen.publish(200, "old", {.delay = delay, .group_id = group});
  const Queue queue = screen.subscribe({.max_messages = 100});
  screen.publish(1, "new", {.group_id = group});
  CHECK(queue.statistics().value().dropped == limits::drop_max);
  screen.publish(49, "new", {.group_id = group});
  Texts expected(50, "old");
  expected.resize(100, "new");
  CHECK(stored_bodies(queue) == expected);
}

TEST_CASE("S101 failed messages make way for newer copies", "[api]") {
  Screen screen;
  screen.topic = screen.node.declare_topic("ordered", {.type = QueueType::fifo}).value();
  const Queue queue =
      screen.subscribe({.type = GENERATE(QueueType::standard, QueueType::fifo), .max_messages = 2});
  screen.publish(1, "failed", {.group_id = "a"});
  const Delivery failed = queue.receive().value().at(0);
  SECTION("retry delay") { failed.nack({.delay = 1h}).value(); }
  SECTION("parked") { failed.reject().value(); }
  SECTION("parked or paused group") {
    failed.release().value();
    const bool is_fifo = queue.options().value().type == QueueType::fifo;
    REQUIRE((is_fifo ? queue.park_group("a") : queue.pause_group("a")));
  }
  screen.publish(2, "new", {.group_id = "b"});
  CHECK(stored_bodies(queue) == Texts{"new", "new"});
}

TEST_CASE("S101 a large copy displaces as many small messages as it needs", "[api]") {
  const Screen screen;
  const Queue queue = screen.subscribe({.max_message_size = 100, .max_bytes = 100});
  screen.publish(100, "x");
  screen.publish(1, std::string(99, 'y'));
  CHECK(stored_bodies(queue) == Texts{"x", std::string(99, 'y')});
}

TEST_CASE("S101 a copy is dropped only for waiting messages of higher priority", "[api]") {
  const Screen screen;
  const Queue queue = screen.subscribe({.max_messages = 2});
  screen.publish(2, "urgent", {.priority = 9});
  screen.publish(1, "dropped");
  CHECK(stored_bodies(queue) == Texts{"urgent", "urgent"});
  const Delivery running = queue.receive().value().at(0);
  screen.publish(5, "kept");
  CHECK(queue.statistics().value().ready == 2);
  CHECK(queue.statistics().value().dropped == 5);
}

TEST_CASE("S97 a replacement is due at its deliver_at, and a later delay counts in full", "[api]") {
  Screen screen;
  const Queue queue = screen.subscribe({.deduplication_mode = DeduplicationMode::keep_last});
  const Milliseconds delay = GENERATE(0ms, 86'400'000ms);
  const Sent first = queue.send("first", {.delay = delay, .deduplication_id = "id"}).value();
  const auto later = queue.get(first.id).value().sent_at + 72h;
  screen.simulation.run_for(6min);
  const Sent moved = queue.send("moved", {.deliver_at = later, .deduplication_id = "id"}).value();
  CHECK((queue.get(moved.id).value().due_at == later));
  const Sent delayed = queue.send("delayed", {.delay = 48h, .deduplication_id = "id"}).value();
  const MessageSummary summary = queue.get(delayed.id).value();
  CHECK((summary.due_at == summary.sent_at + 48h));
  screen.simulation.run_for(25h);
  const Sent capped = queue.send("capped", {.delay = 48h, .deduplication_id = "id"}).value();
  CHECK((queue.get(capped.id).value().due_at == later + 5min));
}

enum class Way : std::uint8_t { send, batch, publish, transaction, transacted_publish };

Way each_way() {
  return GENERATE(Way::send, Way::batch, Way::publish, Way::transaction, Way::transacted_publish);
}

void send_by(Way way, Screen& screen, const Queue& queue, const SendOptions& options) {
  switch (way) {
    case Way::send: queue.send("job", options).value(); break;
    case Way::batch: queue.send_all(std::vector<Message>{{"job", options}}).value(); break;
    case Way::publish: screen.topic.publish("job", options).value(); break;
    case Way::transaction: screen.node.transact(Transaction().send(queue, "job", options)).value(); break;
    case Way::transacted_publish:
      screen.node.transact(Transaction().publish(screen.topic, "job", options)).value();
  }
}

/// The delay that the queue's only message has got.
Milliseconds stored_delay(const Queue& queue) {
  const ListPage page = queue.list().value();
  REQUIRE(page.messages.size() == 1);
  const MessageSummary& message = page.messages.front();
  return std::chrono::duration_cast<Milliseconds>(message.due_at.value_or(message.sent_at) - message.sent_at);
}

TEST_CASE("S97 a longer delay starts the window again, and an equal one does not", "[api]") {
  const Way way = each_way();
  const Milliseconds window = GENERATE(0ms, 300'000ms);
  const int edits = GENERATE(0, 4);
  Screen screen;
  const Queue queue =
      screen.subscribe({.deduplication_window = window, .deduplication_mode = DeduplicationMode::keep_last});
  const auto send = [&](Milliseconds delay) {
    send_by(way, screen, queue, {.delay = delay, .unique_key = "key"});
    return stored_delay(queue);
  };
  const auto check_capped = [&](Milliseconds delay) {
    for (int edit = 1; edit <= edits; ++edit) {
      screen.simulation.run_for(10min);
      const Milliseconds left = delay + window - edit * 10min;
      CHECK(std::chrono::abs(send(delay) - left) < 1s);
    }
  };
  CHECK(send(1h) == 1h);
  check_capped(1h);
  CHECK(send(61min) == 61min);
  CHECK(send(720h) == 720h);
  check_capped(720h);
  CHECK(send(1min) == 1min);
}

TEST_CASE("S97 a longer delay counts against a holder in the same batch, and may be the queue's", "[api]") {
  Screen screen;
  const Queue queue = screen.subscribe({.delay = 48h, .deduplication_mode = DeduplicationMode::keep_last});
  const std::vector<Message> batch{{"soon", {.delay = 1min, .unique_key = "key"}},
                                   {"late", {.unique_key = "key"}}};
  SECTION("sent") { queue.send_all(batch).value(); }
  SECTION("published") { screen.topic.publish_all(batch).value(); }
  CHECK(stored_delay(queue) == 48h);
}

TEST_CASE("S97 the delay of each subscriber starts its window again, although they differ", "[api]") {
  const Way way = GENERATE(Way::publish, Way::transacted_publish);
  Screen screen;
  const Queue slow = screen.subscribe({.delay = 48h, .deduplication_mode = DeduplicationMode::keep_last});
  const QueueDeclaration hourly{.delay = 1h, .deduplication_mode = DeduplicationMode::keep_last};
  const Queue quick = screen.topic.subscribe("quick", {.queue = hourly}).value();
  send_by(way, screen, slow, {.delay = 1min, .unique_key = "key"});
  send_by(way, screen, slow, {.unique_key = "key"});
  CHECK(stored_delay(slow) == 48h);
  CHECK(stored_delay(quick) == 1h);
  screen.simulation.run_for(15min);
  send_by(way, screen, slow, {.unique_key = "key"});
  CHECK(std::chrono::abs(stored_delay(quick) - 50min) < 1s);
}

TEST_CASE("S17 equal bodies with different subjects are no duplicates", "[api]") {
  const Way way = each_way();
  const auto mode =
      GENERATE(DeduplicationMode::window, DeduplicationMode::keep_first, DeduplicationMode::keep_last);
  Screen screen;
  const Queue queue = screen.subscribe({.content_based_deduplication = true, .deduplication_mode = mode});
  for (const char* subject : {"paid", "refunded", ""}) send_by(way, screen, queue, {.subject = subject});
  CHECK(queue.statistics().value().ready == 3);
  for (const char* subject : {"paid", "refunded", ""}) queue.send("job", {.subject = subject}).value();
  send_by(way, screen, queue, {.attributes = {{std::string(subject_attribute), "paid"}}});
  CHECK(queue.statistics().value().ready == 3);
}

TEST_CASE("S17 equal bodies in different groups are no duplicates", "[api]") {
  const Way way = each_way();
  const auto mode = GENERATE(DeduplicationMode::window, DeduplicationMode::keep_last);
  Screen screen;
  const Queue queue = screen.subscribe({.content_based_deduplication = true, .deduplication_mode = mode});
  const std::vector<SendOptions> distinct{{},
                                          {.group_id = "ada"},
                                          {.group_id = "bob"},
                                          {.subject = "ada"},
                                          {.group_id = "ada", .subject = "ada"}};
  for (const SendOptions& options : distinct) send_by(way, screen, queue, options);
  CHECK(queue.statistics().value().ready == distinct.size());
  for (const SendOptions& options : distinct) queue.send("job", options).value();
  CHECK(queue.statistics().value().ready == distinct.size());
}

TEST_CASE("S17 a message without a group keeps the id that earlier releases gave it", "[api]") {
  Screen screen;
  const Queue queue = screen.subscribe({.content_based_deduplication = true});
  const std::string of_subject_and_body(
      "\xb7\x31\x98\x03\xd0\xce\x12\x21\x7d\xc0\xdc\xec\xbc\x1f\xf5\x26"
      "\xd7\xc0\x44\x0d\x50\x6a\x23\x22\x93\x1e\x33\xe2\x9c\x49\x8d\x27",
      32);
  queue.send("first", {.deduplication_id = of_subject_and_body}).value();
  CHECK(queue.send("job", {.subject = "paid"}).value().deduplicated);
}

TEST_CASE("S17 without a subject, and for SQS, the id is the hash of the body alone", "[api]") {
  Screen screen;
  const Queue queue = screen.subscribe({.content_based_deduplication = true});
  const std::string blake2b_of_job(
      "\x26\x7d\xd6\x17\x01\xa4\x82\xbb\xaf\x24\xa3\xdd\x8e\xc8\xa8\xfe"
      "\x92\x6a\xdf\x80\x1e\x65\x6e\x0d\x42\x7a\x16\xec\x26\x2b\x72\x52",
      32);
  const Sent first = queue.send("first", {.deduplication_id = blake2b_of_job}).value();
  CHECK(queue.send("job").value().id == first.id);
  CHECK(screen.topic.publish("job").value().deduplicated);
  CHECK(with_sqs_rules(queue).send("job", {.group_id = "ada", .subject = "paid"}).value().id == first.id);
  CHECK_FALSE(queue.send("job", {.subject = "paid"}).value().deduplicated);
}

}  // namespace
}  // namespace peerq::test::newest_wins
