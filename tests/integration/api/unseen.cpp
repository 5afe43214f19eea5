// The library returns the messages that it has leased and shown to nobody as if it had not leased them
// (S110).

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <stop_token>
#include <string>
#include <vector>

#include "integration/bridge/ends.hpp"
#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"

namespace peerq::test::unseen_returns {
namespace {

using Texts = std::vector<std::string>;
constexpr auto keep_first = DeduplicationMode::keep_first;
constexpr auto keep_last = DeduplicationMode::keep_last;

void send_three_ids(const Queue& queue, const std::string& body) {
  for (const char* id : {"1", "2", "3"})
    REQUIRE(queue.send(body + id, {.group_id = "group", .deduplication_id = id}));
}

Texts take_returned(const Queue& queue) {
  REQUIRE(eventually([&] { return queue.statistics().value().in_flight == 0; }));
  return bridges::drain(queue)["group"];
}

TEST_CASE("S110 the messages that a stopped consumer has prefetched keep their ids", "[ways][not_spread]") {
  const DeduplicationMode mode = GENERATE(keep_first, keep_last);
  const QueueType type = GENERATE(QueueType::standard, QueueType::fifo);
  Opened opened;
  const Queue queue = opened.create("jobs", {.type = type, .deduplication_mode = mode});
  send_three_ids(queue, "old");
  std::atomic<bool> began = false;
  {
    // A client divides its prefetch between two receives, and only one of them gets a FIFO group.
    Consumer consumer(queue, {.prefetch = 9}, [&](const Delivery& job, const std::stop_token& stop) {
      began = true;
      if (await_stop(stop)) job.erase().value();
    });
    CHECK(eventually([&] { return began && queue.statistics().value().in_flight == 3; }));
    consumer.stop(0ms);
  }
  send_three_ids(queue, "new");
  CHECK(take_returned(queue) ==
        (mode == keep_first ? Texts{"old2", "old3", "new1"} : Texts{"new1", "new2", "new3"}));
  CHECK(queue.statistics().value().redelivered == 0);
}

TEST_CASE("S110 the messages behind a nacked one of a FIFO group keep their ids", "[ways][not_spread]") {
  Opened opened;
  const Queue queue = opened.create("jobs", {.type = QueueType::fifo, .deduplication_mode = keep_last});
  send_three_ids(queue, "old");
  REQUIRE(queue.receive({.max_messages = 3}).value().at(0).nack({.delay = 0ms}));
  send_three_ids(queue, "new");
  CHECK(take_returned(queue) == Texts{"old1", "new1", "new2", "new3"});
}

TEST_CASE("S110 the messages that a full target has refused keep their ids at the bridge's source") {
  const DeduplicationMode mode = GENERATE(keep_first, keep_last);
  const bridges::Ends ends({.deduplication_mode = mode}, {.max_messages = 1});
  REQUIRE(ends.readings.send("in the way"));
  send_three_ids(ends.outbox, "old");
  {
    const Bridge bridge(ends.outbox, ends.to());
    bridges::await_that(bridge, [&] { return bridge.status().last_error == errc::queue_full; });
  }
  send_three_ids(ends.outbox, "new");
  CHECK(take_returned(ends.outbox) ==
        (mode == keep_first ? Texts{"old1", "old2", "old3"} : Texts{"new1", "new2", "new3"}));
}

TEST_CASE("S110 a message that may have reached a bridge's target displaces no newer one") {
  const DeduplicationMode mode = GENERATE(keep_first, keep_last);
  const bridges::Device device({.deduplication_mode = mode});
  const SendOptions options{.group_id = "group", .deduplication_id = "id"};
  REQUIRE(device.outbox.send("old", options));
  std::atomic<bool> was_offered = false;
  {
    const auto offline = [&](const std::vector<BridgeMessage>&) {
      was_offered = true;
      return std::vector<BridgeVerdict>();
    };
    const Bridge bridge(device.outbox, {.send = offline});
    bridges::await_that(bridge, [&] { return was_offered.load(); });
  }
  REQUIRE(device.outbox.send("new", options));
  CHECK(take_returned(device.outbox) == (mode == keep_first ? Texts{"old", "new"} : Texts{"new"}));
}

}  // namespace
}  // namespace peerq::test::unseen_returns
