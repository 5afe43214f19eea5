// Message groups: deliveries, peeks, priority levels and purges.
#include <catch2/catch_test_macros.hpp>
#include <vector>

#include "harness/model/small_log.hpp"
#include "harness/model/systems.hpp"

namespace peerq::model {
namespace {

TEST_CASE("a delivery carries the group id of its message") {
  SmallLog log(setting("naive").make());
  const QueueId queue = log.create({});
  log.send_to(queue, "a");
  CHECK(log.receive(queue, 1).grants.at(0).group_id == "a");
}

TEST_CASE("a message released back to its group counts as the queue's oldest message") {
  SmallLog log(setting("naive").make());
  const QueueId queue = log.create({});
  const WallTime first = log.now().wall;
  log.send_to(queue, "a");
  const auto lease = log.receive(queue, 1).grants.at(0).lease;
  log.pass(Milliseconds(0), Milliseconds(100));
  log.send_to(queue, "a");
  log.settle(queue, engine::Verb::release, lease);
  CHECK(log.system().facts(queue, log.now())->oldest == first);
}

TEST_CASE("S9 S24 a lowered max_in_flight_per_group applies to the next receive") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  const QueueId queue = log.create(options);
  log.send_to(queue, "a");
  log.send_to(queue, "a");
  log.receive(queue, 1);
  options.max_in_flight_per_group = 1;
  log.change(queue, options);
  // The counter of held messages is updated the next time the group is examined.
  CHECK(log.receive(queue, 1).grants.empty());
}

TEST_CASE("S28 peek lists a group's messages in send order, including nacked ones") {
  SmallLog log(setting("naive").make());
  const QueueId queue = log.create({});
  for (int i = 0; i < 3; ++i) log.send_to(queue, "group");
  log.settle(queue, engine::Verb::nack, log.receive(queue, 1).grants.at(0).lease, 0);
  engine::PageRequest request;
  request.queue = queue;
  request.deliverable_only = true;
  const auto page = log.system().page(request, log.now()).value();
  std::vector<std::uint64_t> shown;
  for (const auto& message : page.messages) shown.push_back(message.sequence.number());
  CHECK(shown == std::vector<std::uint64_t>{1, 2, 3});
}

TEST_CASE("S26 every message of a FIFO group takes a credit of its own level") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.type = QueueType::fifo;
  options.priority_mode = PriorityMode::weighted;
  options.weights.fill(2);
  const QueueId queue = log.create(options);
  log.send_to(queue, "a", 5);
  log.send_to(queue, "a", 4);
  CHECK(log.receive_numbers(queue, 2) == std::vector<std::uint64_t>{1, 2});
  log.send_to(queue, "b", 4);
  log.send_to(queue, "c", 5);
  // Both levels have one of two credits left, and the higher level wins the tie.
  CHECK(log.receive_numbers(queue, 1) == std::vector<std::uint64_t>{4});
}

TEST_CASE("S26 a level that runs out of ungrouped messages does not start a new round") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.priority_mode = PriorityMode::weighted;
  options.weights.fill(1);
  options.weights[4] = 3;
  const QueueId queue = log.create(options);
  log.send_to(queue, "", 9);
  log.send_to(queue, "", 4);
  CHECK(log.receive(queue, 10).grants.size() == 2);
  log.send_to(queue, "", 9);
  log.send_to(queue, "", 4);
  const auto grants = log.receive(queue, 1).grants;
  REQUIRE(grants.size() == 1);
  CHECK(grants[0].lease.sequence.lane() == 4);  // level 4 has two credits left, and level 9 has none
}

TEST_CASE("S26 a level whose groups are at their in-flight limit does not start a new round") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.priority_mode = PriorityMode::weighted;
  options.weights.fill(1);
  options.weights[4] = 3;
  options.max_in_flight_per_group = 1;
  const QueueId queue = log.create(options);
  log.send_to(queue, "a", 9);
  log.send_to(queue, "b", 4);
  log.send_to(queue, "b", 4);
  CHECK(log.receive_numbers(queue, 10) == std::vector<std::uint64_t>{1, 2});
  log.send_to(queue, "c", 9);
  log.send_to(queue, "d", 4);
  CHECK(log.receive_numbers(queue, 1) == std::vector<std::uint64_t>{5});
}

TEST_CASE("S47 FIFO groups of equal rank are served in the order in which they became available") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.type = QueueType::fifo;
  const QueueId queue = log.create(options);
  const MessageId head = log.send_to(queue, "a", 0).id;
  log.send_to(queue, "b", 5);
  log.send_to(queue, "a", 5);
  CHECK(log.run(engine::Cancel{queue, std::span(&head, 1)}).items.at(0).code == errc::ok);
  CHECK(log.receive_numbers(queue, 1) == std::vector<std::uint64_t>{3});
}

TEST_CASE("S8 a group that was purged has only the levels of its new messages") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.priority_aging = Milliseconds(1500);
  const QueueId queue = log.create(options);
  log.send_to(queue, "a", 0);
  engine::SendItem item;
  item.payload = as_bytes("body");
  item.counted_bytes = 4;
  item.group_id = as_bytes("a");
  engine::Receive receive;
  receive.queue = queue;
  receive.max_messages = 3;
  std::vector<engine::Command> commands(3);
  commands[0].body = engine::Purge{queue};
  commands[1].body = engine::Send{queue, false, std::span(&item, 1)};
  commands[2].body = receive;
  engine::Effects effects;
  REQUIRE_NOTHROW(effects = log.apply(std::move(commands)));
  CHECK(effects.replies.at(2).grants.size() == 1);
}

TEST_CASE("S8 a paused group that was purged has only the levels of its new messages") {
  SmallLog log(setting("naive").make());
  const QueueId queue = log.create({});
  log.run(engine::ChangeGroup{queue, engine::GroupVerb::pause, as_bytes("a")});
  log.send_to(queue, "a", 3);
  log.run(engine::Purge{queue});
  log.send_to(queue, "a", 0);
  log.run(engine::ChangeGroup{queue, engine::GroupVerb::resume, as_bytes("a")});
  engine::Reply reply;
  REQUIRE_NOTHROW(reply = log.receive(queue, 3));
  CHECK(reply.grants.size() == 1);
}

TEST_CASE("S8 a parked group without messages is forgotten when the queue is purged") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.type = QueueType::fifo;
  options.group_rate = {.per_second_thousandths = 1000, .burst = 1};
  const QueueId queue = log.create(options);
  log.run(engine::ChangeGroup{queue, engine::GroupVerb::park, as_bytes("old")});
  log.run(engine::Purge{queue});
  for (const char* group : {"new", "old", "new", "old"}) log.send_to(queue, group);
  for (const auto& grant : log.receive(queue, 2).grants) log.settle(queue, engine::Verb::erase, grant.lease);
  log.pass(Milliseconds(1000), Milliseconds(0));
  // Both groups get a token at the same time, and the older group goes first.
  CHECK(log.receive_numbers(queue, 2) == std::vector<std::uint64_t>{3, 4});
}

}  // namespace
}  // namespace peerq::model
