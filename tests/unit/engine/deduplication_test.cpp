// Deduplication and overflow: S15, S17 as far as the engine decides.

#include <catch2/generators/catch_generators.hpp>

#include "engine_fixture.hpp"

namespace peerq::test {
namespace {

class Full : public Shard {
 public:
  explicit Full(QueueOptions options = {}, std::uint64_t dead_letter = 0)
      : config(make(1, std::move(options), dead_letter)) {}

  ItemReply put(std::string_view body, std::string_view id, std::uint8_t priority = 4,
                std::string_view group = {}) {
    SendItem one = item(body);
    one.deduplication_id = as_bytes(id);
    one.priority = priority;
    one.group_id = as_bytes(group);
    return send_batch(queue, {one}).items.at(0);
  }

  QueueId queue{1};
  QueueConfig config;
};

TEST_CASE("S17 inside the window a second send is a success with the first message's id") {
  Full shard;
  const ItemReply first = shard.put("x", "id");
  CHECK_FALSE(first.deduplicated);
  shard.erase(shard.queue, shard.receive_one(shard.queue).lease);
  shard.restart();
  shard.pass(5min - 1ms);
  const ItemReply second = shard.put("y", "id");
  CHECK(second.deduplicated);
  CHECK(second.id == first.id);
  CHECK(shard.counters(shard.queue).sent == 1);
  shard.pass(1ms);  // duplicates do not renew it
  CHECK_FALSE(shard.put("z", "id").deduplicated);
  shard.apply(Purge{shard.queue});
  CHECK(shard.put("z", "id").deduplicated);
  CHECK(shard.tables.rows<DeduplicationRow>().size() == 1);
}

TEST_CASE("S17 cancel forgets the id; a refused send records nothing; a duplicate comes before queue_full") {
  Full shard({.max_messages = 1});
  const ItemReply first = shard.put("x", "id");
  CHECK(shard.put("y", "other").code == errc::queue_full);
  CHECK(shard.put("x", "id").deduplicated);
  shard.apply(Cancel{shard.queue, {&first.id, 1}});
  CHECK_FALSE(shard.put("x", "id").deduplicated);
  shard.erase(shard.queue, shard.receive_one(shard.queue).lease);
  CHECK(shard.put("y", "other").code == errc::ok);
  CHECK_FALSE(shard.put("y", "id").code == errc::queue_full);
}

TEST_CASE("S17 with the scope group an id counts among the messages of its group") {
  Full shard({.max_messages = 3, .deduplication_scope = DeduplicationScope::group});
  const ItemReply first = shard.put("x", "1", 4, "a");
  CHECK(shard.put("y", "1", 4, "a").id == first.id);
  CHECK_FALSE(shard.put("y", "1", 4, "b").deduplicated);
  CHECK_FALSE(shard.put("y", "b1", 4).deduplicated);  // no group is a scope too
  CHECK(shard.put("y", "b1", 4).deduplicated);
  shard.apply(Cancel{shard.queue, {&first.id, 1}});
  CHECK(shard.put("y", "1", 4, "b").deduplicated);
  std::vector<SendItem> two(2, shard.item("z"));
  for (auto& one : two) one.deduplication_id = as_bytes("1");
  two[0].group_id = as_bytes("a");
  two[1].group_id = as_bytes("c");
  CHECK(shard.send_batch(shard.queue, two, true).code == errc::queue_full);  // two messages, not one twice
  CHECK(shard.send_batch(shard.queue, two).items.at(0).code == errc::ok);
  CHECK(shard.put("z", "1", 4, "a").deduplicated);
}

TEST_CASE("S17 ids past their window are removed, and with the queue all of them") {
  Full shard;
  for (int i = 0; i < 100; ++i) shard.put("x", std::to_string(i));
  shard.tick(5min);
  shard.put("x", "new");
  CHECK(shard.tables.rows<DeduplicationRow>().size() == 1);
  shard.configure(shard.config, true);
  for (int i = 0; i < 5; ++i) shard.tick();
  CHECK(shard.tables.rows<DeduplicationRow>().empty());
  CHECK(shard.tables.rows<DeduplicationEndRow>().empty());
  CHECK(shard.tables.rows<MessageDeduplicationRow>().empty());
}

TEST_CASE("S17 one entry removes a bounded number of old ids, from however many queues it touches") {
  constexpr std::size_t count = 5;
  constexpr std::size_t ids = limits::deduplication_slice + 6;
  Shard shard;
  shard.check_every_entry = false;
  for (std::uint64_t queue = 1; queue <= count; ++queue) {
    shard.make(queue);
    std::vector<SendItem> items(ids / 2, shard.item("x"));
    for (const char half : {'a', 'b'}) {
      std::vector<std::string> names;
      for (std::size_t i = 0; i < items.size(); ++i) names.push_back(half + std::to_string(i));
      for (std::size_t i = 0; i < items.size(); ++i) items[i].deduplication_id = as_bytes(names[i]);
      shard.send_batch(QueueId{queue}, items);
    }
  }
  REQUIRE(shard.tables.rows<DeduplicationRow>().size() == count * ids);
  shard.pass(5min);
  const auto touch_all = [&] {
    const SendItem item = shard.item("y");
    std::vector<Command> commands(count);
    for (std::size_t i = 0; i < count; ++i) commands[i].body = Send{QueueId{i + 1}, false, {&item, 1}};
    shard.apply(commands);
    return shard.tables.rows<DeduplicationRow>().size();
  };
  CHECK(touch_all() == count * ids - limits::deduplication_budget);
  CHECK(touch_all() == 6);  // left in the last queue, after its first slice
  CHECK(touch_all() == 0);
}

TEST_CASE("S14 an atomic batch needs no room for duplicates; in FIFO what follows a failed one fails") {
  Full shard({.max_messages = 2});
  shard.put("x", "1");
  std::vector<SendItem> batch{shard.item("a"), shard.item("b"), shard.item("c")};
  batch[0].deduplication_id = as_bytes("1");
  batch[1].deduplication_id = as_bytes("2");
  batch[2].deduplication_id = as_bytes("2");
  const Reply reply = shard.send_batch(shard.queue, batch, true);
  CHECK(reply.code == errc::ok);
  CHECK(reply.items.at(2).deduplicated);
  CHECK(reply.items.at(2).id == reply.items.at(1).id);

  Full fifo({.type = QueueType::fifo, .max_message_size = 5});
  std::vector<SendItem> groups{fifo.item("1"), fifo.item("too long"), fifo.item("2"), fifo.item("3")};
  for (const std::size_t i : {0, 1, 3}) groups[i].group_id = as_bytes("a");
  groups[2].group_id = as_bytes("b");
  const Reply sent = fifo.send_batch(fifo.queue, groups);
  CHECK(sent.items.at(0).code == errc::ok);
  CHECK(sent.items.at(1).code == errc::message_too_large);
  CHECK(sent.items.at(2).code == errc::ok);
  CHECK(sent.items.at(3).code == errc::message_too_large);
}

TEST_CASE("S15 drop_oldest drops the oldest of the lowest priority, never one above the new message's") {
  Full shard({.max_messages = 3, .overflow = Overflow::drop_oldest});
  const MessageId low = shard.put("low", "", 2).id;
  const MessageId high = shard.put("high", "", 8).id;
  shard.put("grouped", "", 5, "a");
  CHECK(shard.put("new", "", 5).code == errc::ok);
  CHECK(shard.get(shard.queue, low).error() == errc::message_not_found);
  CHECK(shard.counters(shard.queue).dropped == 1);
  CHECK(shard.put("newer", "", 5).code == errc::ok);  // drops the grouped one
  CHECK(shard.put("newest", "", 5).code == errc::ok);
  CHECK(shard.get(shard.queue, high));
  CHECK(shard.put("x", "", 1).code == errc::queue_full);
  CHECK(shard.receive(shard.queue, 3).size() == 3);
  CHECK(shard.put("x", "", 9).code == errc::queue_full);  // all in flight
}

TEST_CASE(
    "S15 what is dropped goes to the dead-letter queue with the reason overflow, at most 16 for one send") {
  Full shard({.max_messages = 20, .overflow = Overflow::drop_oldest}, 2);
  shard.make(2);
  for (int i = 0; i < 20; ++i) shard.put("x", "");
  std::vector<SendItem> many(17, shard.item("y"));
  CHECK(shard.send_batch(shard.queue, many, true).code == errc::queue_full);
  CHECK(shard.counters(shard.queue).ready == 20);
  many.pop_back();
  CHECK(shard.send_batch(shard.queue, many, true).code == errc::ok);
  CHECK(shard.counters(QueueId{2}).ready == 16);
  CHECK(shard.counters(shard.queue).dead_lettered == 16);
}

TEST_CASE(
    "S15 of those that came at the same time the ones without a group are dropped first, then as sent") {
  Full shard({.max_messages = 4, .overflow = Overflow::drop_oldest});
  const MessageId a = shard.put("a", "", 4, "g").id;
  const MessageId b = shard.put("b", "", 4, "h").id;
  const MessageId c = shard.put("c", "").id;
  const MessageId d = shard.put("d", "").id;
  shard.pass(1ms);
  std::size_t left = 4;
  for (const MessageId gone : {c, d, a, b}) {
    CHECK(shard.get(shard.queue, gone));
    CHECK(shard.put("x", "").code == errc::ok);
    CHECK_FALSE(shard.get(shard.queue, gone));
    --left;
    std::size_t there = 0;
    for (const MessageId id : {a, b, c, d}) there += shard.get(shard.queue, id) ? 1 : 0;
    CHECK(there == left);
  }
}

TEST_CASE("S15 drop_oldest finds what is ready behind any number that are in flight, delayed or parked") {
  const std::string group = GENERATE("", "group");
  Full shard({.max_messages = 1'000, .overflow = Overflow::drop_oldest});
  shard.check_every_entry = false;
  std::vector<SendItem> many(300, shard.item("x"));
  for (SendItem& one : many) one.group_id = as_bytes(group);
  shard.send_batch(shard.queue, many);
  std::vector<Grant> leased;
  while (leased.size() < many.size()) {
    for (Grant& grant : shard.receive(shard.queue, 1'000)) leased.push_back(std::move(grant));
  }
  for (SendItem& one : many) one.due = shard.now.wall + 1h;
  shard.send_batch(shard.queue, many);
  for (std::size_t i = 0; i < many.size(); i += 2) shard.reject(shard.queue, leased[i].lease);
  std::vector<MessageId> ready;
  for (int i = 0; i < 400; ++i) ready.push_back(shard.put("ready", "", 4, group).id);

  CHECK(shard.put("new", "", 4, group).code == errc::ok);
  CHECK_FALSE(shard.get(shard.queue, ready[0]));
  shard.release(shard.queue, leased[1].lease);  // older than all that are ready
  shard.restart();
  CHECK(shard.put("new", "", 4, group).code == errc::ok);
  CHECK_FALSE(shard.get(shard.queue, leased[1].id));
  CHECK(shard.put("new", "", 4, group).code == errc::ok);
  CHECK(shard.get(shard.queue, ready[2]));
  CHECK_FALSE(shard.get(shard.queue, ready[1]));
}

TEST_CASE("S15 drop_oldest finds the oldest of the lowest priority behind any number of others in groups") {
  const QueueType type = GENERATE(QueueType::standard, QueueType::fifo);
  Full shard({.type = type, .max_messages = 902, .overflow = Overflow::drop_oldest});
  shard.check_every_entry = false;
  const auto put_many = [&](const char* group) {
    std::vector<SendItem> many(300, shard.item("x"));
    for (SendItem& one : many) {
      one.group_id = as_bytes(group);
      one.priority = 9;
    }
    shard.send_batch(shard.queue, many);
  };
  put_many("a");
  const MessageId low = shard.put("x", "", 3, "a").id;
  put_many("b");
  const MessageId lower = shard.put("x", "", 0, "b").id;
  put_many("a");
  CHECK(shard.put("new", "", 9, "c").code == errc::ok);
  CHECK_FALSE(shard.get(shard.queue, lower));
  CHECK(shard.put("new", "", 2, "c").code == errc::queue_full);
  shard.restart();
  CHECK(shard.put("new", "", 3, "c").code == errc::ok);
  CHECK_FALSE(shard.get(shard.queue, low));
  CHECK(shard.counters(shard.queue).dropped == 2);
  CHECK(broken_invariant(shard.tables, shard.now.wall) == "");
}

TEST_CASE("S15 S45 drop_oldest leaves parked groups alone") {
  Full shard({.type = QueueType::fifo, .max_messages = 4, .overflow = Overflow::drop_oldest});
  const MessageId first = shard.put("x", "", 4, "a").id;
  shard.put("x", "", 2, "a");
  const MessageId second = shard.put("x", "", 4, "b").id;
  shard.put("x", "", 4, "b");
  shard.apply(ChangeGroup{shard.queue, GroupVerb::park, as_bytes("a")});
  CHECK(shard.put("new", "", 3, "a").code == errc::queue_full);
  CHECK(shard.put("new", "", 4, "a").code == errc::ok);
  CHECK_FALSE(shard.get(shard.queue, second));
  shard.apply(ChangeGroup{shard.queue, GroupVerb::unpark, as_bytes("a")});
  for (int i = 0; i < 2; ++i) CHECK(shard.put("new", "", 4, "c").code == errc::ok);
  CHECK_FALSE(shard.get(shard.queue, first));
  CHECK(shard.counters(shard.queue).dropped == 3);
}

TEST_CASE("S9 S15 a queue that is told to drop its oldest finds those that are there, in groups too") {
  Full shard({.max_messages = 2});
  const MessageId first = shard.put("x", "", 4, "a").id;
  shard.put("x", "", 4, "a");
  CHECK(shard.put("new", "").code == errc::queue_full);
  for (const Overflow overflow : {Overflow::drop_oldest, Overflow::reject}) {
    shard.config.options.overflow = overflow;
    ++shard.config.version;
    shard.configure(shard.config);
    CHECK(shard.put("new", "").code == (overflow == Overflow::reject ? errc::queue_full : errc::ok));
  }
  CHECK_FALSE(shard.get(shard.queue, first));
  CHECK(shard.tables.rows<DroppableRow>().empty());
}

TEST_CASE("S15 drop_oldest finds the oldest behind any number of delayed messages") {
  const std::string group = GENERATE("", "group");
  Full shard({.max_messages = 10'003, .overflow = Overflow::drop_oldest});
  shard.check_every_entry = false;
  std::vector<SendItem> many(1'000, shard.item("x"));
  for (SendItem& one : many) {
    one.group_id = as_bytes(group);
    one.due = shard.now.wall + 1h;
  }
  const MessageId first = shard.put("first", "", 4, group).id;
  for (int i = 0; i < 10; ++i) shard.send_batch(shard.queue, many);
  for (int i = 0; i < 2; ++i) shard.put("last", "", 4, group);
  CHECK(shard.put("x", "", 4, group).code == errc::ok);
  CHECK_FALSE(shard.get(shard.queue, first));
  CHECK(shard.put("x", "", 4, group).code == errc::ok);
  shard.restart();
  CHECK(shard.put("x", "", 4, group).code == errc::ok);
}

}  // namespace
}  // namespace peerq::test
