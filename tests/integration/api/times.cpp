// The times and ids that the API reports, and kick by id (S16, S46, S58, S67, S79).

#include <array>
#include <catch2/catch_test_macros.hpp>
#include <string>

#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::test {
namespace {

/// Of the calendar's time: as exact as a message's.
auto now() { return std::chrono::floor<Milliseconds>(std::chrono::system_clock::now()); }

TEST_CASE("api node: a message's id is read back from its text (S58)", "[api][ways]") {
  Opened opened;
  const MessageId id = opened.create("work").send("a").value().id;
  CHECK(to_string(id).size() == 32);
  CHECK(parse_message_id(to_string(id)).value() == id);
  for (const std::string& text :
       {std::string(), to_string(id).substr(1), to_string(id) + "0", "g" + to_string(id).substr(1)}) {
    CHECK(parse_message_id(text).error() == errc::invalid_argument);
  }
}

TEST_CASE("api node: a message says when it was sent, falls due and expires; a group until when it is held",
          "[api][ways]") {
  Opened opened;
  const Queue work = opened.create("work", {.type = QueueType::fifo});
  const auto before = now();
  const MessageId later = work.send("later", {.delay = 1h, .time_to_live = 2h, .group_id = "g"}).value().id;
  REQUIRE(work.send("now", {.group_id = "g"}));
  const auto after = now();
  const MessageSummary summary = work.get(later).value();
  CHECK((summary.sent_at >= before && summary.sent_at <= after));
  CHECK(summary.due_at == summary.sent_at + 1h);
  CHECK(summary.expires_at == summary.sent_at + 3h);

  const Delivery delivery = work.receive().value().at(0);
  CHECK((delivery.sent_at() >= before && delivery.sent_at() <= after));
  CHECK_FALSE(work.list_groups().value().groups.at(0).held_until);
  REQUIRE(delivery.nack({.delay = 1h}));
  const auto held_until = work.list_groups().value().groups.at(0).held_until;
  REQUIRE(held_until);
  CHECK((*held_until >= after + 1h && *held_until <= now() + 1h));
}

TEST_CASE("api node: kick makes the parked ones of the given messages ready (S67)", "[api][ways]") {
  Opened opened;
  const Queue work = opened.create("work", {.max_receives = 1});
  std::array<MessageId, 3> ids;
  for (MessageId& id : ids) id = work.send("a").value().id;
  for (const Delivery& delivery : work.receive({.max_messages = 2}).value()) REQUIRE(delivery.nack());
  CHECK(work.statistics().value().parked == 2);
  CHECK(work.kick(std::array{ids[1], ids[2]}).value() == 1);
  CHECK(work.statistics().value().parked == 1);
  CHECK(work.get(ids[1]).value().receive_count == 0);
}

TEST_CASE("api node: the age of the oldest message and the runs that a schedule missed are told (S79)",
          "[api]") {
  testkit::Simulation sim;
  auto node = testkit::open_node(sim).value();
  Queue work = node.create_queue("work").value();
  CHECK_FALSE(work.statistics().value().oldest_age);
  REQUIRE(work.send("a"));
  REQUIRE(work.put_schedule("s", {.specification = "every 1m", .missed = MissedRuns::none}));
  REQUIRE(node.close());
  sim.boot();
  sim.run_for(10min + 30s);
  node = testkit::open_node(sim).value();
  work = node.open_queue("work").value();
  const auto age = work.statistics().value().oldest_age;
  REQUIRE(age);
  CHECK((*age >= 10min + 30s && *age < 11min));
  sim.run_for(1s);
  CHECK(work.schedules().value().at(0).missed_runs == 10);
  CHECK(work.schedules().value().at(0).sent == 0);
}

}  // namespace
}  // namespace peerq::test
