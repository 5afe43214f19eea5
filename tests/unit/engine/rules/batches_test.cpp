// Batches and transactions: queue limits, overflow policies and deduplication.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include "harness/model/small_log.hpp"
#include "harness/model/systems.hpp"

namespace peerq::model {
namespace {

TEST_CASE("S14 S15 once a batch entry blocks on a full queue, all later entries but duplicates block") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.max_message_size = 10;
  options.max_bytes = 10;
  options.overflow = Overflow::block;
  const QueueId queue = log.create(options);
  log.send(queue, {SmallLog::item({}, limits::priority_default, "id")});
  auto items = std::vector<engine::SendItem>(4, SmallLog::item());
  items[1].counted_bytes = 7;
  items[2] = SmallLog::item({}, limits::priority_default, "id");
  items[3].counted_bytes = 1;
  const auto reply = log.send(queue, items);
  CHECK(reply.items.at(0).code == errc::ok);
  CHECK(reply.items.at(1).code == errc::queue_full);
  CHECK(reply.items.at(2).deduplicated);
  CHECK(reply.items.at(3).code == errc::queue_full);
  options.overflow = Overflow::reject;
  log.change(queue, options);
  items[0].counted_bytes = 0;
  CHECK(log.send(queue, items).items.at(3).code == errc::ok);  // without blocking, an entry that fits is sent
}

TEST_CASE("S17 cancelling a message does not forget the deduplication id of a newer message") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.deduplication_window = Milliseconds(1000);
  const QueueId queue = log.create(options);
  const auto once = SmallLog::item({}, limits::priority_default, "once");
  const MessageId old = log.send(queue, {once}).items.at(0).id;
  log.pass(Milliseconds(1000), Milliseconds(1000));
  const MessageId newer = log.send(queue, {once}).items.at(0).id;
  CHECK(newer != old);
  log.run(engine::Cancel{queue, std::span(&old, 1)});
  const auto again = log.send(queue, {once}).items.at(0);
  CHECK(again.deduplicated);
  CHECK(again.id == newer);
}

TEST_CASE("S14 S17 an atomic batch of duplicates succeeds in a queue above its limit") {
  SmallLog log(setting("naive").make());
  const QueueId queue = log.create({});
  const auto once = SmallLog::item({}, limits::priority_default, "once");
  log.send(queue, {once, SmallLog::item()});
  QueueOptions options;
  options.max_messages = 1;
  log.change(queue, options);
  const auto again = log.send(queue, {once}, true);
  CHECK(again.code == errc::ok);
  CHECK(log.send(queue, {once}).items.at(0).deduplicated);
}

TEST_CASE("S14 S15 an atomic batch never drops a message to admit one of lower priority") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.overflow = Overflow::drop_oldest;
  options.max_messages = 2;
  const QueueId queue = log.create(options);
  log.send(queue, {SmallLog::item({}, 5), SmallLog::item({}, 5)});
  // Sent separately, the second would be rejected: both queued messages have a higher priority.
  CHECK(log.send(queue, {SmallLog::item({}, 9), SmallLog::item({}, 0)}, true).code == errc::queue_full);
  CHECK(log.system().facts(queue, log.now())->counters.dropped == 0);
}

TEST_CASE("S76 a failed transaction drops no messages") {
  SmallLog log(setting("naive").make());
  QueueOptions drops;
  drops.overflow = Overflow::drop_oldest;
  drops.max_messages = 1;
  const QueueId dropping = log.create(drops);
  QueueOptions rejects;
  rejects.max_messages = 0;
  const QueueId full = log.create(rejects);
  log.send(dropping, 1);
  const std::vector<engine::SendItem> one{SmallLog::item()};
  const std::vector<engine::Transact::Part> parts{{dropping, {}, one}, {full, {}, one}};
  CHECK(log.run(engine::Transact{parts}).code == errc::queue_full);
  CHECK(log.system().facts(dropping, log.now())->counters.dropped == 0);
  CHECK(log.receive_numbers(dropping, 1) == std::vector<std::uint64_t>{1});
}

TEST_CASE("S76 a transaction on a queue above its limit is all-or-nothing") {
  SmallLog log(setting("naive").make());
  const QueueId queue = log.create({});
  log.send(queue, 3);
  const engine::SettleItem erase{
      .lease = log.receive(queue, 1).grants.at(0).lease, .reason = {}, .result = {}};
  QueueOptions options;
  options.max_messages = 1;
  log.change(queue, options);
  const std::vector<engine::SendItem> one{SmallLog::item()};
  const std::vector<engine::Transact::Part> parts{{queue, std::span(&erase, 1), one}};
  // The queue would still be above its limit after the delete.
  CHECK(log.run(engine::Transact{parts}).code == errc::queue_full);
  const auto counters = log.system().facts(queue, log.now())->counters;
  CHECK(counters.deleted == 0);
  CHECK(counters.sent == 3);
}

TEST_CASE("S76 messages that a transaction drops into a queue do not displace its sends to that queue") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.max_messages = 1;
  const QueueId dead = log.create(options);
  options.overflow = Overflow::drop_oldest;
  const QueueId dropping = log.create(options, dead);
  log.send(dropping, 1);
  const std::vector<engine::SendItem> one{SmallLog::item()};
  const std::vector<engine::Transact::Part> parts{{dropping, {}, one}, {dead, {}, one}};
  const engine::Reply reply = log.run(engine::Transact{parts});
  CHECK(reply.code == errc::ok);
  for (const auto& item : reply.items) CHECK(item.code == errc::ok);
  CHECK(log.system().facts(dead, log.now())->counters.ready == 2);
}

TEST_CASE("S14 atomic and plain sends drop equally when the dead-letter queue is on another shard") {
  const bool atomic = GENERATE(false, true);
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.max_messages = 2;
  options.overflow = Overflow::drop_oldest;
  const QueueId queue = log.create(options, QueueId(4711));
  log.send(queue, 2);
  log.send(queue, {SmallLog::item()}, atomic);
  const auto counters = log.system().facts(queue, log.now())->counters;
  CHECK(counters.ready == 2);
  CHECK(counters.moving == 1);
}

}  // namespace
}  // namespace peerq::model
