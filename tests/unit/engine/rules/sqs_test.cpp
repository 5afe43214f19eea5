// The rules for SQS clients (S87), beside the native ones.
#include <catch2/catch_test_macros.hpp>

#include "harness/model/small_log.hpp"
#include "harness/model/systems.hpp"

namespace peerq::model {
namespace {

using engine::Verb;
using SqsNumbers = std::vector<std::uint64_t>;

/// A queue that gets sends and settlements under S87.
struct SqsQueue {
  SmallLog log{setting("naive").make()};
  QueueId queue;

  explicit SqsQueue(const QueueOptions& options = {}) : queue(log.create(options)) { log.use_version(7); }
  engine::ItemReply send(std::string_view group = {}, std::string_view deduplication_id = {}) {
    engine::SendItem item = SmallLog::item(group, limits::priority_default, deduplication_id);
    item.sqs_rules = true;
    return log.send(queue, {item}).items.at(0);
  }
  errc settle(Verb verb, engine::LeaseRef lease, std::int64_t value_ms = 0) {
    const engine::SettleItem item{.lease = lease, .value_ms = value_ms, .sqs_rules = true};
    return log.run(engine::Settle{queue, verb, std::span(&item, 1)}).items.at(0).code;
  }
  std::vector<engine::LeaseRef> receive() {
    std::vector<engine::LeaseRef> leases;
    for (const auto& grant : log.receive(queue, 10).grants) leases.push_back(grant.lease);
    return leases;
  }
  /// Sends three messages to one group, and receives them for 30 s.
  std::vector<engine::LeaseRef> lease_three() {
    for (int i = 0; i < 3; ++i) send("g");
    return receive();
  }
  void pass(std::int64_t ms) {
    log.pass(Milliseconds(ms), Milliseconds(ms));
    log.run(engine::Tick{});
  }
  engine::QueueRow counters() { return log.system().facts(queue, log.now())->counters; }
};

TEST_CASE("S87 an older receipt deletes in a standard queue, but only under the newest entry version") {
  SqsQueue sqs;
  sqs.send();
  const auto first = sqs.receive().at(0);
  sqs.pass(30'000);
  REQUIRE(sqs.receive().size() == 1);
  CHECK(sqs.log.settle(sqs.queue, Verb::erase, first).code == errc::stale_receipt);
  CHECK(sqs.settle(Verb::erase, {first.sequence, 0}) == errc::stale_receipt);
  CHECK(sqs.settle(Verb::release, first) == errc::stale_receipt);
  sqs.log.use_version(6);
  CHECK(sqs.settle(Verb::erase, first) == errc::stale_receipt);
  sqs.log.use_version(7);
  CHECK(sqs.settle(Verb::erase, first) == errc::ok);
  CHECK(sqs.counters().deleted == 1);
}

TEST_CASE("S87 an ended or older receipt hides a standard message, within the in-flight limit") {
  SqsQueue sqs({.max_in_flight = 1});
  sqs.send();
  const auto first = sqs.receive().at(0);
  sqs.pass(30'000);
  CHECK(sqs.settle(Verb::extend, first, 5'000) == errc::ok);
  sqs.pass(4'999);
  CHECK(sqs.receive().empty());
  sqs.pass(1);
  CHECK(sqs.log.receive(sqs.queue, 1).grants.at(0).receive_count == 2);
  CHECK(sqs.settle(Verb::extend, first, 0) == errc::ok);
  CHECK(sqs.counters().ready == 1);
  sqs.log.send_to(sqs.queue, "", limits::priority_max);
  REQUIRE(sqs.receive().size() == 1);
  CHECK(sqs.settle(Verb::extend, first, 5'000) == errc::lease_expired);
}

TEST_CASE("S87 a FIFO message whose lease has ended cannot be deleted") {
  SqsQueue sqs({.type = QueueType::fifo});
  const auto leases = sqs.lease_three();
  sqs.pass(30'000);
  CHECK(sqs.settle(Verb::erase, leases.at(0)) == errc::lease_expired);
  CHECK(sqs.log.settle(sqs.queue, Verb::erase, leases.at(0)).code == errc::ok);
}

TEST_CASE("S87 shortening one FIFO lease leaves the others, and the message waits behind them") {
  SqsQueue sqs({.type = QueueType::fifo});
  const auto leases = sqs.lease_three();
  CHECK(sqs.settle(Verb::extend, leases.at(2), 1'000) == errc::ok);
  sqs.pass(1'000);
  CHECK(sqs.counters().in_flight == 2);
  CHECK(sqs.receive().empty());
  CHECK(sqs.settle(Verb::erase, leases.at(0)) == errc::ok);
  CHECK(sqs.settle(Verb::erase, leases.at(1)) == errc::ok);
  CHECK(sqs.log.receive_numbers(sqs.queue, 10) == SqsNumbers{3});
}

TEST_CASE("S87 a FIFO group delivers the messages before its first extended lease") {
  const std::vector<SqsNumbers> expected{{}, {1}, {1, 2}};
  for (std::size_t extended = 0; extended < 3; ++extended) {
    SqsQueue sqs({.type = QueueType::fifo});
    const auto leases = sqs.lease_three();
    CHECK(sqs.settle(Verb::extend, leases.at(extended), 60'000) == errc::ok);
    sqs.pass(30'000);
    CHECK(sqs.log.receive_numbers(sqs.queue, 10) == expected[extended]);
    // Once nothing is in flight, the group's leases are shared again.
    sqs.pass(30'000);
    const auto again = sqs.receive();
    REQUIRE(again.size() == 3);
    sqs.log.settle(sqs.queue, Verb::nack, again[0]);
    CHECK(sqs.counters().in_flight == 0);
  }
}

TEST_CASE("S87 a purge ends deduplication for SQS senders only") {
  SqsQueue sqs({.type = QueueType::fifo});
  sqs.send("g", "x");
  sqs.log.run(engine::Purge{sqs.queue});
  CHECK(
      sqs.log.send(sqs.queue, {SmallLog::item("g", limits::priority_default, "x")}).items.at(0).deduplicated);
  CHECK_FALSE(sqs.send("g", "x").deduplicated);
  CHECK(sqs.send("g", "x").deduplicated);
  CHECK(sqs.receive().size() == 1);
}

TEST_CASE("S87 a shorter delay does not reorder a FIFO group, nor hold up the others") {
  SqsQueue sqs({.type = QueueType::fifo, .delay = Milliseconds(5'000)});
  sqs.send("g");
  sqs.log.change(sqs.queue, {.type = QueueType::fifo});
  sqs.send("g");
  sqs.send("other");
  CHECK(sqs.log.receive_numbers(sqs.queue, 10) == SqsNumbers{3});
  sqs.pass(5'000);
  CHECK(sqs.log.receive_numbers(sqs.queue, 10) == SqsNumbers{1, 2});
}

TEST_CASE("S87 a FIFO message waits for an earlier one that the sweep has not reached") {
  SqsQueue sqs({.type = QueueType::fifo, .delay = Milliseconds(5'000)});
  for (std::size_t i = 0; i < 2 * limits::due_rows_per_entry; ++i) sqs.send("filler");
  const Sequence first = sqs.send("g").id.sequence;
  sqs.log.change(sqs.queue, {.type = QueueType::fifo});
  sqs.log.run(engine::ChangeGroup{sqs.queue, engine::GroupVerb::pause, as_bytes("filler")});
  sqs.log.pass(Milliseconds(5'000), Milliseconds(5'000));
  sqs.send("g");
  CHECK(sqs.receive().empty());
  CHECK(sqs.log.receive_numbers(sqs.queue, 10) == SqsNumbers{first.number(), first.number() + 1});
}

}  // namespace
}  // namespace peerq::model
