// Unique and debounced messages (S96, S97), and cancelling a message in flight (S98).

#include <catch2/generators/catch_generators.hpp>
#include <string>
#include <vector>

#include "engine_fixture.hpp"

namespace peerq::test::unique_rules {
namespace {

using Texts = std::vector<std::string>;
constexpr auto keep_first = DeduplicationMode::keep_first;
constexpr auto keep_last = DeduplicationMode::keep_last;

struct Unique : OneQueue {
  using OneQueue::OneQueue;

  SendItem job(std::string_view body, std::string_view id = "id", Milliseconds delay = 0ms) {
    SendItem one = item(body);
    one.deduplication_id = as_bytes(id);
    one.due = WallTime{-delay.count()};
    return one;
  }
  ItemReply put(std::string_view body, std::string_view id = "id", Milliseconds delay = 0ms) {
    return send_batch(queue, {job(body, id, delay)}).items.at(0);
  }
  LeaseRef lease() { return receive_one(queue).lease; }
  void return_unseen(LeaseRef which) {
    REQUIRE(settle(queue, Verb::release, which, released_unseen).code == errc::ok);
  }
  Texts take_all() { return bodies(receive(queue, 100)); }
  std::size_t id_rows() const {
    return tables.rows<DeduplicationRow>().size() + tables.rows<DeduplicationEndRow>().size() +
           tables.rows<MessageDeduplicationRow>().size();
  }
};

TEST_CASE("S96 a holder that is delayed beyond the window keeps its id until its first lease") {
  const Milliseconds window = GENERATE(0ms, 1000ms);
  Unique shard({.deduplication_window = window, .deduplication_mode = keep_first});
  const MessageId first = shard.put("first", "id", 1h).id;
  shard.tick(59min);
  shard.restart();
  const ItemReply second = shard.put("second");
  CHECK(second.deduplicated);
  CHECK(second.id == first);
  shard.tick(1min);
  shard.release(shard.queue, shard.receive_one(shard.queue).lease);
  CHECK_FALSE(shard.put("third").deduplicated);
  shard.erase(shard.queue, shard.receive_one(shard.queue).lease);  // must not free the id of "third"
  CHECK(shard.put("fourth").deduplicated);
  CHECK(shard.take_all() == Texts{"third"});
}

TEST_CASE(
    "S97, S101 an entry before version 9 caps a named time, drops the new copy and counts no duplicate") {
  const bool is_old = GENERATE(true, false);
  Unique shard({.max_messages = 1, .overflow = Overflow::drop_oldest, .deduplication_mode = keep_last});
  shard.version = is_old ? 8 : 9;
  shard.put("first");
  SendItem moved = shard.job("moved");
  moved.due = shard.now.wall + 1h;
  const MessageId id = shard.send_batch(shard.queue, {moved}).items.at(0).id;
  CHECK(shard.get(shard.queue, id).value().due == shard.now.wall + (is_old ? 5min : 60min));

  const QueueId window = shard.make(90).id;
  QueueConfig topic = shard.make(91);
  ++topic.version;
  topic.topic = {.is_topic = true, .subscribers = {{shard.queue}, {window}}};
  shard.configure(topic);
  shard.send_batch(topic.id, {shard.job("copy", "other"), shard.job("last", "other")});
  shard.restart();
  CHECK(shard.counters(window).duplicates == (is_old ? 0U : 1U));
  shard.tick(1h);
  CHECK(shard.take_all() == Texts{is_old ? "moved" : "last"});
}

TEST_CASE("S96 a drained queue keeps no ids, however it was drained") {
  const DeduplicationMode mode = GENERATE(keep_first, keep_last);
  Unique shard(
      {.max_messages = 1, .overflow = Overflow::drop_oldest, .time_to_live = 1s, .deduplication_mode = mode});
  shard.put("first");
  const MessageId id = shard.put("second").id;
  REQUIRE(shard.id_rows() == 2);
  SECTION("handled") { shard.erase(shard.queue, shard.receive_one(shard.queue).lease); }
  SECTION("nacked") { shard.nack(shard.queue, shard.receive_one(shard.queue).lease); }
  SECTION("purged in flight") {
    shard.receive_one(shard.queue);
    shard.apply(Purge{shard.queue});
  }
  SECTION("received and deleted") { shard.apply(Receive{.queue = shard.queue, .erase = true}); }
  SECTION("cancelled") { shard.apply(Cancel{shard.queue, {&id, 1}}); }
  SECTION("purged") { shard.apply(Purge{shard.queue}); }
  SECTION("expired") { shard.tick(1s); }
  SECTION("dropped") { shard.send("plain"); }
  SECTION("deleted") { shard.configure(shard.config, true); }
  CHECK(shard.id_rows() == 0);
}

TEST_CASE("S110 the mode decides between the messages of an id, in whichever order they return unseen") {
  const DeduplicationMode mode = GENERATE(keep_first, keep_last);
  const bool older_returns_first = GENERATE(false, true);
  const bool third_waits = GENERATE(false, true);
  Unique shard({.deduplication_mode = mode});
  shard.put("first");
  const LeaseRef first = shard.lease();
  shard.put("second");
  const LeaseRef second = shard.lease();
  if (third_waits) shard.put("third");
  shard.restart();
  shard.return_unseen(older_returns_first ? first : second);
  shard.return_unseen(older_returns_first ? second : first);
  const std::string last = third_waits ? "third" : "second";
  CHECK(shard.take_all() == Texts{mode == keep_first ? "first" : last});
  CHECK(shard.counters(shard.queue).cancelled == (third_waits ? 2U : 1U));
  CHECK(shard.counters(shard.queue).redelivered == 0);
}

TEST_CASE("S101 a copy displaces only one message if the dead-letter queue is on another shard") {
  Unique shard({.deduplication_mode = keep_last});
  QueueConfig subscriber = shard.make(90);
  ++subscriber.version;
  subscriber.options = {.max_messages = 5, .overflow = Overflow::drop_oldest, .dead_letter_queue = "far"};
  subscriber.dead_letter = QueueId(99);
  shard.configure(subscriber);
  QueueConfig topic = shard.make(91);
  ++topic.version;
  topic.topic = {.is_topic = true, .subscribers = {{subscriber.id}}};
  shard.configure(topic);
  for (int i = 0; i < 7; ++i) shard.send_batch(topic.id, {shard.job("copy", "")});
  CHECK(shard.counters(subscriber.id).ready == 5);
  CHECK(shard.counters(subscriber.id).moving == 2);
}

TEST_CASE("S110 an unseen return does not bring back the cap of a job that was moved") {
  Unique shard({.deduplication_mode = keep_last});
  shard.put("old");
  const LeaseRef old = shard.lease();
  SendItem item = shard.job("new");
  item.due = shard.now.wall + 72h;
  shard.send_batch(shard.queue, {item});
  shard.return_unseen(old);
  item.due = WallTime{-Milliseconds(24h).count()};
  const MessageId id = shard.send_batch(shard.queue, {item}).items.at(0).id;
  CHECK(shard.get(shard.queue, id).value().due == shard.now.wall + 24h);
}

TEST_CASE("S110 the survivor keeps the later expiry") {
  QueueOptions options{.deduplication_mode = keep_first};
  SECTION("time-to-live") { options.time_to_live = 10s; }
  SECTION("retention") { options.retention = 10s; }
  const Milliseconds leased_for = GENERATE(9'000ms, 11'000ms);
  Unique shard(options);
  shard.put("old");
  const LeaseRef old = shard.lease();
  shard.tick(leased_for);
  shard.put("new");
  shard.return_unseen(old);
  shard.tick(9'999ms);
  CHECK(shard.counters(shard.queue).ready == 1);
  shard.tick(1ms);
  CHECK(shard.counters(shard.queue).ready == 0);
}

TEST_CASE("S110 a replacement takes the place of an unseen message, whose receipt cannot delete it") {
  Unique shard({.deduplication_window = 0ms, .deduplication_mode = keep_last});
  shard.put("old");
  shard.send("behind");
  const LeaseRef old = shard.lease();
  shard.return_unseen(old);
  shard.put("new");
  CHECK(shard.erase(shard.queue, old).code == errc::stale_receipt);
  CHECK(shard.take_all() == Texts{"new", "behind"});
  CHECK(shard.counters(shard.queue).redelivered == 0);
}

TEST_CASE("S110 an older entry remembers no id, and makes a plain release") {
  Unique shard({.deduplication_mode = keep_first});
  shard.version = 8;
  shard.put("old");
  const LeaseRef old = shard.lease();
  CHECK(shard.id_rows() == 0);
  shard.return_unseen(old);
  shard.put("new");
  CHECK(shard.take_all() == Texts{"old", "new"});
  CHECK(shard.counters(shard.queue).redelivered == 1);
}

TEST_CASE("S96 a purged or expired message frees its id before its rows are erased") {
  Unique shard({.deduplication_mode = keep_first});
  shard.put("old");
  SECTION("purged") {
    shard.reclaim_rests = true;
    shard.apply(Purge{shard.queue});
    CHECK_FALSE(shard.put("new").deduplicated);
    shard.reclaim_rests = false;
  }
  SECTION("expired") {
    shard.pass(1s);
    ++shard.config.version;
    shard.config.options.retention = 1s;
    const SendItem next = shard.job("new");
    const auto replies = shard.apply(
        {Command{{}, Configure{shard.config}}, Command{{}, Send{shard.queue, false, {&next, 1}}}});
    CHECK_FALSE(replies.at(1).items.at(0).deduplicated);
  }
  shard.tick();
  CHECK(shard.put("again").deduplicated);
  CHECK(shard.take_all() == Texts{"new"});
}

TEST_CASE("S97 replacements postpone a delivery by at most the window") {
  Unique shard({.deduplication_window = 15s, .deduplication_mode = keep_last});
  const WallTime start = shard.now.wall;
  for (const auto due : {10s, 18s, 25s, 25s}) {
    const ItemReply sent = shard.put("body", "id", 10s);
    CHECK_FALSE(sent.deduplicated);
    CHECK(shard.get(shard.queue, sent.id).value().due == start + due);
    shard.tick(8s);
  }
  shard.put("last", "id", 10s);
  CHECK(shard.take_all() == Texts{"last"});
  CHECK(shard.counters(shard.queue).cancelled == 4);
  CHECK(shard.get(shard.queue, shard.put("next", "id", 10s).id).value().due == shard.now.wall + 10s);
}

TEST_CASE("S97 an id that is replaced all the time gets through a backlog") {
  Unique shard({.deduplication_window = 3s, .deduplication_mode = keep_last});
  for (int i = 0; i < 5; ++i) shard.send("other");
  int rounds = 0;
  MessageId former;
  for (; rounds < 20; ++rounds) {
    const MessageId id = shard.put(std::to_string(rounds)).id;
    CHECK(shard.get(shard.queue, former).error() == errc::message_not_found);
    former = id;
    shard.send("other");
    shard.pass(1s);
    const Grant grant = shard.receive_one(shard.queue);
    if (body_of(grant) == "other") continue;
    CHECK(body_of(grant) == std::to_string(rounds));
    CHECK(grant.id == id);
    break;
  }
  CHECK(rounds == 7);
}

TEST_CASE("S97 a replacement in the holder's place keeps the priority that it has gained") {
  Unique shard({.priority_aging = 1s, .deduplication_window = 0s, .deduplication_mode = keep_last});
  for (const char* body : {"first", "second", "last"}) {
    shard.pass(1s);
    shard.put(body);
  }
  SendItem urgent = shard.item("urgent");
  urgent.priority = limits::priority_default + 2;
  shard.send_batch(shard.queue, {urgent});
  CHECK(shard.take_all() == Texts{"last", "urgent"});
}

TEST_CASE("S97 limits apply to the net effect, and a refused replacement leaves the holder") {
  Unique shard({.max_messages = 2, .max_bytes = 10, .deduplication_mode = keep_last});
  shard.send("other");
  shard.put("first");
  const std::vector twice{shard.job("two"), shard.job("three")};
  SECTION("batch") { shard.send_batch(shard.queue, twice); }
  SECTION("atomic batch") { shard.send_batch(shard.queue, twice, true); }
  SECTION("transaction") {
    const Transact::Part part{shard.queue, {}, twice};
    shard.apply(Transact{{&part, 1}});
  }
  SECTION("above the limit") {
    ++shard.config.version;
    shard.config.options.max_messages = 1;
    shard.configure(shard.config);
    shard.send_batch(shard.queue, twice);
  }
  CHECK(shard.put("larger").code == errc::queue_full);
  CHECK(shard.send_batch(shard.queue, {shard.job("a"), shard.job("b", "new")}, true).code ==
        errc::queue_full);
  CHECK(shard.take_all() == Texts{"other", "three"});
}

TEST_CASE("S96 drop_oldest spares the holders that the command relies on") {
  const DeduplicationMode mode = GENERATE(keep_first, keep_last);
  Unique shard({.max_messages = 2, .overflow = Overflow::drop_oldest, .deduplication_mode = mode});
  shard.put("first");
  shard.send("other");
  shard.send_batch(shard.queue, {shard.job("last"), shard.item("new")}, true);
  CHECK(shard.take_all() == Texts{mode == keep_first ? "first" : "last", "new"});
}

TEST_CASE("S98 a cancelled lease cannot be extended, and its group continues") {
  Unique shard({.type = QueueType::fifo});
  std::vector items{shard.item("first"), shard.item("second")};
  for (SendItem& item : items) item.group_id = as_bytes("group");
  shard.send_batch(shard.queue, items);
  const Grant running = shard.receive_one(shard.queue);
  const CancelRunning cancel{shard.queue, {&running.id, 1}};
  CHECK_FALSE(shard.apply(cancel).items.at(0).already_gone);
  CHECK(shard.ready(shard.queue));
  CHECK(shard.apply(cancel).items.at(0).already_gone);
  CHECK(shard.extend(shard.queue, running.lease, 1s).code == errc::message_not_found);
  CHECK(shard.take_all() == Texts{"second"});
}

}  // namespace
}  // namespace peerq::test::unique_rules
