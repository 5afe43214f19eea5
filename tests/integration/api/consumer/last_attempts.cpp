// When a consumer runs the last attempt of a message alone. process.cpp has the test with real crashes.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <string>
#include <thread>
#include <vector>

#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"
#include "support/latch.hpp"

namespace peerq::test {
namespace {

/// Sends a message and leases it. `lapse_now` then ends the attempt as a crash would: without a reason.
Delivery send_and_lease(const Queue& queue, const std::string& group = "leased") {
  REQUIRE(queue.send("last", {.priority = 9, .group_id = group}));
  return queue.receive().value().at(0);
}

void lapse_now(const Delivery& delivery) { REQUIRE(delivery.extend(1ms)); }

/// Succeeds once `count` handlers run at once.
struct Rendezvous {
  int count = 0;
  std::atomic<int> arrived = 0;
  std::atomic<int> met = 0;

  void attend() {
    ++arrived;
    if (eventually([this] { return arrived >= count; })) ++met;
  }
};

TEST_CASE("last attempts after a lapse run alone, and then concurrency returns", "[api][consumer][ways]") {
  const QueueType type = GENERATE(QueueType::standard, QueueType::fifo);
  const std::uint32_t prefetch = GENERATE(0U, 8U);
  Opened opened;
  const Queue queue = opened.node.declare_queue("jobs", {.type = type, .max_receives = 2}).value();
  std::vector<Delivery> leased;
  for (const char* group : {"a", "b", "c"}) leased.push_back(send_and_lease(queue, group));
  // An old reason does not prove that the last lease did not lapse.
  REQUIRE(leased[0].nack({.delay = 0ms, .reason = "from an earlier run"}));
  for (const Delivery& delivery : {leased[1], leased[2]}) lapse_now(delivery);
  REQUIRE(eventually([&] { return queue.statistics().value().in_flight == 0; }));
  for (const char* group : {"d", "e", "f", "g"}) REQUIRE(queue.send("fresh", {.group_id = group}));

  Rendezvous fresh{.count = 4};
  std::atomic<int> alone = 0;
  const Consumer consumer(queue, {.concurrency = 4, .prefetch = prefetch}, [&](const Delivery& delivery) {
    if (delivery.body() == "fresh") return fresh.attend();
    std::this_thread::sleep_for(20ms);
    if (queue.statistics().value().in_flight == 1) ++alone;
  });
  REQUIRE(eventually([&] { return queue.statistics().value().deleted == 7; }));
  CHECK(alone == 3);
  CHECK(fresh.met == 4);
}

TEST_CASE("a last attempt waits in the queue for running handlers", "[api][consumer][ways]") {
  Opened opened;
  const Queue queue = opened.node.declare_queue("jobs", {.max_receives = 2}).value();
  const Delivery leased = send_and_lease(queue);
  REQUIRE(queue.send("slow"));
  std::atomic<bool> began = false;
  Latch may_finish(1);
  std::atomic<std::uint64_t> deleted_before_last = 0;
  const Consumer consumer(queue, {.concurrency = 2}, [&](const Delivery& delivery) {
    began = true;
    if (delivery.body() == "slow") return may_finish.wait();
    deleted_before_last = queue.statistics().value().deleted;
  });
  CHECK(eventually([&] { return began.load(); }));
  CHECK(leased.extend(1ms));
  CHECK(eventually([&] {
    const auto now = queue.statistics().value();
    return now.redelivered > 0 && now.ready == 1;
  }));
  may_finish.count_down();
  REQUIRE(eventually([&] { return queue.statistics().value().deleted == 2; }));
  CHECK(deleted_before_last == 1);
}

TEST_CASE("a last attempt does not wait for a hung handler that has lost its lease", "[api][consumer]") {
  Opened opened;
  const Queue queue =
      opened.node.declare_queue("jobs", {.visibility_timeout = 1'500ms, .max_receives = 2}).value();
  REQUIRE(queue.send("hangs once"));
  Latch may_finish(1);
  const Consumer consumer(queue, {.concurrency = 2, .extend = false}, [&](const Delivery& delivery) {
    if (delivery.receive_count() == 1) may_finish.wait();
  });
  CHECK(eventually([&] { return queue.statistics().value().deleted == 1; }));
  may_finish.count_down();
}

TEST_CASE("a last attempt runs although other groups never run out of messages", "[api][consumer]") {
  Opened opened;
  const Queue queue =
      opened.node.declare_queue("jobs", {.durability = Durability::memory, .max_receives = 2}).value();
  REQUIRE(queue.send("last", {.group_id = "lone"}));
  const Delivery leased = queue.receive().value().at(0);
  for (const char* group : {"a", "b", "c", "d", "e"}) REQUIRE(queue.send("endless", {.group_id = group}));
  const Consumer consumer(queue, {.concurrency = 3}, [&](const Delivery& delivery) {
    std::this_thread::sleep_for(3ms);
    return delivery.body() == "last" ? done : release;
  });
  lapse_now(leased);
  CHECK(eventually([&] { return queue.statistics().value().deleted == 1; }));
}

TEST_CASE("last attempts that follow no crash run concurrently", "[api][consumer][ways]") {
  const std::string before = GENERATE("no attempt", "failed here", "nacked elsewhere", "isolation is off");
  INFO(before);
  Opened opened;
  const Queue queue =
      opened.node.declare_queue("jobs", {.max_receives = before == "no attempt" ? 1U : 2U}).value();
  Rendezvous last{.count = 3};
  std::atomic<bool> is_blocked = before == "nacked elsewhere" || before == "isolation is off";
  std::atomic<int> blockers = 0;
  const ConsumerOptions options{.concurrency = 3, .isolate_last_attempts = before != "isolation is off"};
  const Consumer consumer(queue, options, [&](const Delivery& delivery) {
    if (delivery.body() == "blocker") {
      ++blockers;
      (void)eventually([&] { return !is_blocked; });
    } else if (before == "failed here" && delivery.receive_count() == 1) {
      return retry_in(0ms);
    } else {
      last.attend();
    }
    return done;
  });
  // While the handlers are busy, this thread can play another consumer.
  for (int i = 0; i < 3; ++i) REQUIRE(queue.send("blocker"));
  REQUIRE(eventually([&] { return blockers == 3; }));
  std::this_thread::sleep_for(5ms);  // so that the messages are younger than the consumer
  REQUIRE(queue.send_all(std::vector<Message>(3, Message{"job"})));
  if (is_blocked) {
    const NackOptions nack{.delay = 0ms, .reason = before == "nacked elsewhere" ? "failed" : ""};
    REQUIRE(all_succeeded(queue.nack(queue.receive({.max_messages = 3}).value(), nack)));
    is_blocked = false;
  }
  CHECK(eventually([&] { return last.met == 3; }));
}

}  // namespace
}  // namespace peerq::test
