// FIFO queues: batches, retry delays, parked groups and receives from several queues.
#include <catch2/catch_test_macros.hpp>

#include "harness/model/small_log.hpp"
#include "harness/model/systems.hpp"

namespace peerq::model {
namespace {

TEST_CASE("S14 a failed entry of a FIFO batch fails the later entries of its group") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.type = QueueType::fifo;
  options.max_message_size = 10;
  const QueueId queue = log.create(options);
  std::vector<engine::SendItem> items(4);
  for (auto& item : items) {
    item.payload = as_bytes("body");
    item.counted_bytes = 4;
    item.group_id = as_bytes("a");
  }
  items[1].counted_bytes = 11;
  items[3].group_id = as_bytes("b");
  const auto reply = log.run(engine::Send{queue, false, items});
  CHECK(reply.items.at(0).code == errc::ok);
  CHECK(reply.items.at(1).code == errc::message_too_large);
  CHECK(reply.items.at(2).code == errc::message_too_large);
  CHECK(reply.items.at(3).code == errc::ok);
}

/// A FIFO queue whose messages are all leased and belong to group a.
struct Fifo {
  SmallLog log{setting("naive").make()};
  QueueId queue;
  std::vector<engine::LeaseRef> leases;

  explicit Fifo(QueueOptions options = {}, std::size_t messages = 1) {
    options.type = QueueType::fifo;
    queue = log.create(options);
    for (std::size_t i = 0; i < messages; ++i) log.send_to(queue, "a");
    for (const auto& grant : log.receive(queue, 10).grants) leases.push_back(grant.lease);
  }
  void nack(std::size_t index, std::int64_t delay_ms) {
    CHECK(log.settle(queue, engine::Verb::nack, leases.at(index), delay_ms).code == errc::ok);
  }
};

TEST_CASE("S16 retention counts from the end of a retry delay in a FIFO group, too") {
  QueueOptions options;
  options.retention = Milliseconds(1000);
  Fifo fifo(options);
  fifo.nack(0, 900);
  fifo.log.pass(Milliseconds(0), Milliseconds(1500));
  fifo.log.run(engine::Tick{});
  CHECK(fifo.log.system().facts(fifo.queue, fifo.log.now())->counters.expired == 0);
  CHECK(fifo.log.receive(fifo.queue, 1).grants.size() == 1);
}

TEST_CASE("S26 S36 a message ages from the end of its retry delay in a FIFO group, too") {
  QueueOptions options;
  options.priority_aging = Milliseconds(1000);
  Fifo fifo(options);
  fifo.log.send_to(fifo.queue, "b", 3);
  fifo.nack(0, 30'000);
  fifo.log.pass(Milliseconds(0), Milliseconds(31'000));
  CHECK(fifo.log.receive_numbers(fifo.queue, 1) == std::vector<std::uint64_t>{2});
}

TEST_CASE("S46 S64 a group's retry delay ends even while the wall clock is suspect") {
  Fifo fifo;
  fifo.nack(0, 5);
  fifo.log.halt(true);
  fifo.log.pass(Milliseconds(10), Milliseconds(10));
  CHECK(fifo.log.receive(fifo.queue, 1).grants.size() == 1);
}

TEST_CASE("an empty group is forgotten together with its retry delay") {
  Fifo fifo;
  fifo.nack(0, 5000);
  CHECK(fifo.log.settle(fifo.queue, engine::Verb::erase, fifo.leases[0]).code == errc::ok);
  fifo.log.send_to(fifo.queue, "a");
  CHECK(fifo.log.receive(fifo.queue, 1).grants.size() == 1);
}

TEST_CASE("S46 a retry delay is not shortened by that of an earlier message in the group") {
  Fifo fifo({}, 2);
  fifo.nack(1, 2000);
  fifo.nack(0, 5);
  fifo.log.pass(Milliseconds(100), Milliseconds(100));
  CHECK(fifo.log.receive(fifo.queue, 2).grants.empty());
  fifo.log.pass(Milliseconds(2000), Milliseconds(2000));
  CHECK(fifo.log.receive(fifo.queue, 2).grants.size() == 2);
}

TEST_CASE("S46 S63 a retry delay stops blocking a FIFO group when its message is removed") {
  Fifo fifo({}, 2);
  fifo.nack(0, 3'600'000);
  CHECK(fifo.log.receive(fifo.queue, 1).grants.empty());
  SECTION("deleted late") {
    CHECK(fifo.log.settle(fifo.queue, engine::Verb::erase, fifo.leases.at(0)).code == errc::ok);
  }
  SECTION("cancelled") {
    const MessageId id{fifo.queue, fifo.leases.at(0).sequence};
    CHECK(fifo.log.run(engine::Cancel{fifo.queue, {&id, 1}}).code == errc::ok);
  }
  SECTION("rejected late") {
    CHECK(fifo.log.settle(fifo.queue, engine::Verb::reject, fifo.leases.at(0)).code == errc::ok);
  }
  const auto next = fifo.log.receive(fifo.queue, 1);
  REQUIRE(next.grants.size() == 1);
  CHECK(next.grants[0].lease.sequence == fifo.leases.at(1).sequence);
}

TEST_CASE("S46 S63 a retry delay ends when its message's time-to-live does") {
  Fifo fifo({}, 0);
  engine::SendItem mortal = fifo.log.item("a");
  mortal.time_to_live_ms = 1000;
  fifo.log.run(engine::Send{fifo.queue, false, {&mortal, 1}});
  fifo.log.send_to(fifo.queue, "a");
  fifo.leases.push_back(fifo.log.receive(fifo.queue, 1).grants.at(0).lease);
  fifo.nack(0, 3'600'000);
  fifo.log.pass(Milliseconds(999), Milliseconds(999));
  CHECK(fifo.log.receive(fifo.queue, 1).grants.empty());
  fifo.log.pass(Milliseconds(1), Milliseconds(1));
  CHECK(fifo.log.receive(fifo.queue, 1).grants.size() == 1);
}

TEST_CASE("S46 S67 a message rejected during its retry delay does not block its group after a kick") {
  Fifo fifo({}, 2);
  fifo.nack(1, 3'600'000);
  CHECK(fifo.log.settle(fifo.queue, engine::Verb::reject, fifo.leases.at(1)).code == errc::ok);
  fifo.nack(0, 5);
  CHECK(fifo.log.run(engine::Kick{fifo.queue, {}, 1}).affected() == 1);
  const MessageId first{fifo.queue, fifo.leases.at(0).sequence};
  CHECK(fifo.log.run(engine::Cancel{fifo.queue, {&first, 1}}).code == errc::ok);
  CHECK(fifo.log.receive(fifo.queue, 1).grants.size() == 1);
}

TEST_CASE("S46 when a FIFO group's longest retry delay is removed, the next longest applies") {
  Fifo fifo({}, 3);
  fifo.nack(1, 2000);
  fifo.nack(0, 500);
  fifo.log.settle(fifo.queue, engine::Verb::erase, fifo.leases.at(1));
  fifo.log.pass(Milliseconds(499), Milliseconds(499));
  CHECK(fifo.log.receive(fifo.queue, 3).grants.empty());
  fifo.log.pass(Milliseconds(1), Milliseconds(1));
  CHECK(fifo.log.receive(fifo.queue, 3).grants.size() == 2);
}

TEST_CASE("S40 S45 with park_group, exhausted attempts take precedence over expiry in flight") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.type = QueueType::fifo;
  options.poison = Poison::park_group;
  options.max_receives = 1;
  const QueueId queue = log.create(options);
  log.send_to(queue, "a", limits::priority_default, {}, 10);
  const auto lease = log.receive(queue, 1).grants.at(0).lease;
  log.pass(Milliseconds(0), Milliseconds(100));
  log.settle(queue, engine::Verb::nack, lease);
  CHECK(log.system().facts(queue, log.now())->counters.expired == 0);
  log.send_to(queue, "a");
  CHECK(log.receive(queue, 1).grants.empty());  // parked
}

TEST_CASE("S27 S43 a receive from several queues can take several messages of one FIFO group") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.type = QueueType::fifo;
  const QueueId queue = log.create(options);
  for (int i = 0; i < 3; ++i) log.send_to(queue, "a");
  engine::ReceiveSeveral several;
  const std::vector<engine::WeightedQueue> queues{{queue, 1}};
  several.queues = queues;
  several.max_messages = 2;
  CHECK(log.run(several).grants.size() == 2);
}

}  // namespace
}  // namespace peerq::model
