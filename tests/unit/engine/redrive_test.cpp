// Redrives out of a dead-letter queue: S39, S72-S74.
#include <string>

#include "engine_fixture.hpp"

namespace peerq::test {
namespace {

const QueueId work{1};
const QueueId failed{2};
const QueueId elsewhere{3};

QueueOptions source_options() {
  QueueOptions options;
  options.dead_letter_queue = "q2";
  return options;
}

/// A queue with a dead-letter queue.
struct Redriven : Shard {
  Redriven() {
    make(failed.value);
    make(work.value, source_options(), failed.value);
  }
  MessageId reject_one(std::string_view body, std::string_view reason = "bad") {
    const MessageId id = send(work, body);
    reject(work, receive_one(work).lease, reason);
    return id;
  }
  void redrive(StartRedrive command = {}) {
    command.queue = failed;
    REQUIRE(apply(command).code == errc::ok);
  }
  RedriveRow task() { return engine().redrive(failed).value().value(); }
};

TEST_CASE("S39 a redriven message keeps its id and attempts, and its receive count is reset") {
  Redriven shard;
  const MessageId id = shard.reject_one("a");
  shard.redrive();
  shard.tick();
  CHECK(shard.task().moved == 1);
  CHECK(shard.task().finished);
  CHECK(shard.counters(failed).redriven == 1);
  CHECK(shard.counters(failed).ready == 0);
  const Grant again = shard.receive_one(work);
  CHECK(again.id == id);
  CHECK(again.lease.attempt == 2);
  CHECK(again.receive_count == 1);
  CHECK(shard.erase(work, again.lease).code == errc::ok);
}

TEST_CASE("S108 a batch that is applied again leaves a message that has failed again") {
  Redriven shard;
  const MessageId id = shard.reject_one("a");
  const Sequence seen = shard.engine().get(failed, id, {}).value().sequence;
  const ResolveDeadLetters batch{.queue = failed, .ids = {&id, 1}, .sequences = {&seen, 1}};
  CHECK(shard.apply(batch).affected() == 1);
  shard.reject(work, shard.receive_one(work).lease, "again");
  CHECK(shard.apply(batch).items.at(0).code == errc::message_not_found);
  CHECK(shard.counters(failed).ready == 1);
  CHECK(shard.apply(ResolveDeadLetters{.queue = failed}).code == errc::invalid_argument);
  CHECK(shard.apply(ResolveDeadLetters{.queue = failed, .ids = {&id, 1}}).code == errc::invalid_argument);
}

TEST_CASE("S53 S108 each destination has its own limit on moving messages from entry version 9 on") {
  Redriven shard;
  const auto retry_in = [&shard](QueueId target) {
    const MessageId id = shard.reject_one("a");
    const Sequence seen = shard.engine().get(failed, id, {}).value().sequence;
    const ResolveDeadLetters batch{
        .queue = failed, .target = target, .ids = {&id, 1}, .sequences = {&seen, 1}};
    return shard.apply(batch).items.at(0).code;
  };
  const QueueId other{4};
  REQUIRE(retry_in(other) == errc::ok);
  for (std::uint64_t i = 0; i < limits::moving_max; ++i) REQUIRE(retry_in(elsewhere) == errc::ok);
  CHECK(retry_in(elsewhere) == errc::queue_full);
  CHECK(retry_in(other) == errc::ok);
  shard.version = 8;
  CHECK(retry_in(other) == errc::queue_full);
}

TEST_CASE("S107 a backward scan crosses the gap of a new epoch in one page") {
  Redriven shard;
  const MessageId older = shard.reject_one("a");
  REQUIRE(shard.apply(NewEpoch{std::uint64_t{1} << 40}).code == errc::ok);
  const MessageId newer = shard.reject_one("b");
  PageRequest request;
  request.queue = failed;
  request.scan = LaneScan::ends;
  request.after = shard.engine().page(request, {}).value().messages.at(0).sequence.next();
  request.scan = LaneScan::backward;
  const MessagePage page = shard.engine().page(request, {}).value();
  REQUIRE(page.messages.size() == 2);
  CHECK(page.messages[0].id == newer);
  CHECK(page.messages[1].id == older);
}

TEST_CASE("S39 S54 a redrive waits while the disk is full") {
  Redriven shard;
  shard.reject_one("a");
  shard.full = true;
  shard.redrive();
  shard.tick(1s);
  CHECK(shard.task().moved == 0);
  CHECK_FALSE(shard.task().finished);
  shard.full = false;
  shard.tick(1s);
  CHECK(shard.task().moved == 1);
}

TEST_CASE("S39 a redrive restarts time-to-live and retention") {
  Redriven shard;
  shard.send_expiring(work, "a", 10s);
  shard.pass(6s);
  shard.reject(work, shard.receive_one(work).lease);
  shard.tick(1h);
  shard.redrive();
  shard.tick();
  shard.tick(9s);
  CHECK(shard.counters(work).ready == 1);
  shard.tick(2s);
  CHECK(shard.counters(work).ready == 0);
  CHECK(shard.counters(failed).ready == 1);  // dead-lettered again: its time was over
}

TEST_CASE("S39 a redrive goes to the tail, in the order of the dead-letter queue") {
  Redriven shard;
  shard.reject_one("a");
  shard.reject_one("b");
  shard.send(work, "c");
  shard.redrive();
  shard.tick();
  std::string order;
  for (const Grant& grant : shard.receive(work, 10)) order += as_text(grant.payload.bytes.bytes());
  CHECK(order == "cab");
}

TEST_CASE("S39 a filter by cause and source, and a target of one's own") {
  Redriven shard;
  shard.make(elsewhere.value);
  shard.reject_one("a");
  shard.send_expiring(work, "b", 1s);
  shard.tick(2s);
  REQUIRE(shard.counters(failed).ready == 2);
  shard.redrive({.target = elsewhere, .causes = 1U << static_cast<unsigned>(Cause::time_to_live)});
  shard.tick();
  CHECK(shard.task().moved == 1);
  CHECK(shard.task().skipped == 1);
  CHECK(shard.counters(elsewhere).ready == 1);
  shard.redrive({.source = "elsewhere"});
  shard.tick();
  CHECK(shard.task().moved == 0);
  CHECK(shard.task().skipped == 1);
}

TEST_CASE("S39 a full target makes the redrive wait, and its size limit does not count") {
  Redriven shard;
  auto config = shard.make(elsewhere.value, {.max_message_size = 1, .max_messages = 1});
  shard.reject_one("aa");
  shard.reject_one("bb");
  shard.redrive({.target = elsewhere});
  shard.tick();
  CHECK(shard.task().moved == 1);
  CHECK_FALSE(shard.task().finished);
  shard.tick(1s);
  CHECK(shard.task().moved == 1);
  shard.erase(elsewhere, shard.receive_one(elsewhere).lease);
  shard.tick(1s);
  shard.tick();
  CHECK(shard.task().moved == 2);
}

TEST_CASE("S39 a redrive is one task: it survives a restart, can be stopped, and is not started twice") {
  Redriven shard;
  for (int i = 0; i < 50; ++i) shard.reject_one("m" + std::to_string(i));
  shard.redrive({.rate = 10});
  shard.tick();
  const auto moved = shard.task().moved;
  CHECK(moved < 5);
  shard.restart();
  StartRedrive twice;
  twice.queue = failed;
  CHECK(shard.apply(twice).code == errc::in_use);
  for (int i = 0; i < 10; ++i) shard.tick(100ms);
  CHECK(shard.task().moved == moved + 10);
  CHECK(shard.apply(StopRedrive{failed}).code == errc::ok);
  shard.tick(10s);
  CHECK(shard.task().moved == moved + 10);
  CHECK(shard.task().finished);
  shard.redrive();
  shard.tick();
  CHECK(shard.counters(failed).ready == 0);
}

TEST_CASE("S39 a redrive moves at most as many as it is told, and more than an entry can in several") {
  Redriven shard;
  shard.check_every_entry = false;
  for (int i = 0; i < 2'500; ++i) shard.reject_one("m");
  shard.check_every_entry = true;
  shard.redrive({.max_messages = 2'400});
  int entries = 0;
  while (!shard.task().finished && ++entries < 10) shard.tick();
  CHECK(entries > 1);
  CHECK(entries < 10);
  CHECK(shard.counters(work).ready == 2'400);
  CHECK(shard.counters(failed).ready == 100);
}

TEST_CASE("S53 S73 a refused message is refunded from entry version 4 on, and not in older entries") {
  for (const bool refunds : {false, true}) {
    Redriven shard;
    shard.version = refunds ? 4 : 3;
    for (int i = 0; i < 3; ++i) shard.reject_one("m");
    shard.redrive({.target = elsewhere, .rate = 1, .max_messages = 2});
    shard.tick();
    const RedriveRow before = shard.task();
    const auto moving = shard.engine().moving(failed, 10);
    REQUIRE(moving.size() == 1);
    shard.apply(Moved{failed, elsewhere, moving.front().key.transfer, errc::queue_deleted});
    CHECK(shard.task().failed == 1);
    CHECK(shard.task().left == (refunds ? 2 : 1));
    CHECK(shard.task().bucket.units == (refunds ? token_units : 0));
    CHECK(shard.task().timer == (refunds ? shard.now.lease : before.timer));
    shard.tick();
    CHECK(shard.counters(failed).moving == (refunds ? 1 : 0));
  }
}

TEST_CASE("S73 a message sent straight to a dead-letter queue is skipped and counted") {
  Redriven shard;
  shard.send(failed, "straight");
  shard.reject_one("a");
  shard.redrive();
  shard.tick();
  CHECK(shard.task().moved == 1);
  CHECK(shard.task().skipped == 1);
  CHECK(shard.counters(failed).ready == 1);
}

TEST_CASE("S53 S73 the entry that starts a redrive decides whether it can move all messages") {
  for (const bool is_upgraded : {false, true}) {
    Redriven shard;
    shard.send(failed, "straight");
    shard.reject_one("a");
    shard.send(failed, "straight");
    shard.version = is_upgraded ? 9 : 8;
    shard.redrive({.target = work, .causes = StartRedrive::all_messages});
    shard.version = is_upgraded ? 3 : 9;
    shard.tick();
    CHECK(shard.task().skipped == (is_upgraded ? 0 : 2));
    CHECK(shard.counters(work).ready == (is_upgraded ? 3 : 1));
    if (!is_upgraded) CHECK(shard.task().causes == StartRedrive::all_messages);
  }
}

TEST_CASE("S74 a redriven message that fails again is not moved a second time by the same redrive") {
  Redriven shard;
  for (int i = 0; i < 20; ++i) shard.reject_one("m");
  shard.redrive({.rate = 10});
  for (int round = 0; round < 40; ++round) {
    shard.tick(100ms);
    for (const Grant& grant : shard.receive(work, 10)) shard.reject(work, grant.lease);
  }
  CHECK(shard.task().finished);
  CHECK(shard.task().moved == 20);
  CHECK(shard.counters(failed).ready == 20);
}

TEST_CASE("S74 in FIFO queues a redrive puts a message at the tail of its group") {
  Redriven shard;
  shard.make(4, {.type = QueueType::fifo});
  QueueOptions options = source_options();
  options.type = QueueType::fifo;
  options.dead_letter_queue = "q4";
  shard.make(5, options, 4);
  const auto send = [&](std::string_view body) {
    SendItem item = shard.item(body);
    item.group_id = as_bytes(std::string_view("g"));
    REQUIRE(shard.send_batch(QueueId{5}, {item}).items[0].code == errc::ok);
  };
  send("a");
  send("b");
  shard.reject(QueueId{5}, shard.receive_one(QueueId{5}).lease);
  REQUIRE(shard.apply(StartRedrive{.queue = QueueId{4}}).code == errc::ok);
  shard.tick();
  std::string order;
  for (const Grant& grant : shard.receive(QueueId{5}, 10)) order += as_text(grant.payload.bytes.bytes());
  CHECK(order == "ba");
}

TEST_CASE("S39 a redrive goes with its queue, and never to the queue itself") {
  Redriven shard;
  shard.reject_one("a");
  CHECK(shard.apply(StartRedrive{.queue = failed, .target = failed}).code == errc::invalid_argument);
  shard.redrive({.rate = 1});
  QueueConfig gone;
  gone.id = failed;
  gone.version = 9;
  shard.configure(gone, true);
  for (int i = 0; i < 5; ++i) shard.tick(1s);
  CHECK(shard.tables.rows<RedriveRow>().empty());
}

TEST_CASE("S3 S39 what the calendar makes due does not wait for redrives") {
  Redriven shard;
  const std::vector<SendItem> items(1'000, shard.item("x"));
  for (int i = 0; i < 3; ++i) {
    shard.send_batch(work, items);
    std::vector<SettleItem> rejects;
    for (const Grant& grant : shard.receive(work, 1'000)) rejects.push_back({grant.lease});
    shard.apply(Settle{work, Verb::reject, rejects});
  }
  shard.make(elsewhere.value);
  shard.send_delayed(elsewhere, "late", 1s);
  shard.pass(1s);
  shard.redrive();
  CHECK(shard.counters(elsewhere).ready == 1);
  shard.send_delayed(elsewhere, "later", 1s);
  shard.tick(1s);
  CHECK(shard.task().moved == 2 * limits::due_rows_per_entry);  // this entry and the send
  CHECK(shard.counters(elsewhere).ready == 2);
  CHECK(shard.effects.more_due);
  for (int i = 0; i < 3; ++i) shard.tick();
  CHECK(shard.task().moved == 3'000);
}

}  // namespace
}  // namespace peerq::test
