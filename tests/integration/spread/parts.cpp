// One queue on several shards (S80).

#include <atomic>
#include <chrono>
#include <map>
#include <stop_token>

#include "integration/spread/spread.hpp"
#include "integration/support/opened.hpp"

namespace peerq::test {

TEST_CASE("a FIFO queue on several shards keeps each group in order and finds its duplicates (S80)",
          "[ways]") {
  Opened opened;
  const Queue queue = opened.create("jobs", spread_fifo(16));
  std::vector<Message> batch;
  for (int i = 0; i < 400; ++i)
    batch.push_back(
        {std::to_string(i), {.group_id = std::to_string(i % 40), .deduplication_id = std::to_string(i)}});
  const auto ids = send_all(queue, batch);
  CHECK(parts_among(ids) == 6);
  CHECK(send_all(queue, batch) == ids);
  std::map<int, int> last;
  const auto bodies = drain_bodies(queue);
  CHECK(bodies.size() == 400);
  for (const std::string& body : bodies) {
    const int number = std::stoi(body);
    const auto [at, is_first] = last.try_emplace(number % 40, number);
    CHECK(number == (is_first ? number % 40 : std::exchange(at->second, number) + 40));
  }
}

TEST_CASE("a receive is empty only if every part is, and a deep part starves no other (S80)", "[ways]") {
  Opened opened;
  const Queue queue = opened.create("jobs", spread_over(6));
  for (const Message& message : one_per_group(30)) {
    REQUIRE(queue.receive().value().empty());
    REQUIRE(queue.send(message.body, message.options));
    const auto got = queue.receive().value();
    REQUIRE(got.size() == 1);
    REQUIRE(queue.erase(got[0].receipt()));
  }
  send_all(queue, std::vector<Message>(1'000, {"deep", {.group_id = "deep"}}));
  const std::size_t parts = parts_among(send_all(queue, one_per_group(30)));
  std::vector<MessageId> served;
  CHECK(eventually([&] {
    served.push_back(queue.receive().value().at(0).id());
    return parts_among(served) == parts || served.size() == 200;
  }));
  CHECK(parts_among(served) == parts);
}

TEST_CASE("each waiting receive gets one of the messages that arrive in any part (S22, S80)", "[ways]") {
  Opened opened;
  const Queue queue = opened.create("jobs", spread_over(6));
  std::atomic<int> delivered = 0;
  std::atomic<int> ended = 0;
  for (int i = 0; i < 50; ++i) {
    queue.receive_async({.wait = wait_limit}, [&](const Result<std::vector<Delivery>>& got) {
      delivered += got ? static_cast<int>(got->size()) : 0;
      ++ended;
    });
  }
  for (int i = 0; i < 20; ++i) REQUIRE(queue.send("single"));
  send_all(queue, one_per_group(30));
  REQUIRE(eventually([&] { return ended == 50; }));
  CHECK(delivered == 50);
  CHECK(queue.statistics().value().received == 50);
}

TEST_CASE("a receive that waits for several parts ends when it is stopped or its queue is deleted",
          "[ways]") {
  Opened opened;
  const Queue queue = opened.create("jobs", spread_over(3));
  CHECK(queue.receive({.wait = 30ms}).value().empty());
  std::stop_source stop;
  const auto stopped = soon([&stop] { return stop.request_stop(); });
  CHECK(queue.receive({.wait = wait_limit, .stop = stop.get_token()}).error() == errc::cancelled);
  auto deleted = soon([&] { return opened.node.delete_queue("jobs"); });
  CHECK(queue.receive({.wait = wait_limit}).error() == errc::queue_deleted);
  CHECK(deleted.get());
}

TEST_CASE("a repeated call finds the parts of its first attempt (S18, S21)", "[ways]") {
  Opened opened;
  const Queue queue = opened.create("jobs", spread_over(6));
  const Session session = opened.node.open_session().value();
  const auto ids = send_all(queue.in(session.request(1)), one_per_group(60));
  CHECK(send_all(queue.in(session.request(1)), one_per_group(60)) == ids);
  const MessageId keyless = queue.in(session.request(2)).send("anywhere").value().id;
  const MessageId by_attempt = queue.receive({.attempt_id = "mine"}).value().at(0).id();
  const MessageId by_number = queue.in(session.request(3)).receive().value().at(0).id();
  for (int i = 0; i < 6; ++i) {
    CHECK(queue.in(session.request(2)).send("anywhere").value().id == keyless);
    CHECK(queue.receive({.attempt_id = "mine"}).value().at(0).id() == by_attempt);
    CHECK(queue.in(session.request(3)).receive().value().at(0).id() == by_number);
  }
  CHECK(queue.statistics().value().sent == 61);
  CHECK(queue.statistics().value().in_flight == 2);
}

TEST_CASE("a batch of receipts from several parts is settled in all of them", "[ways]") {
  Opened opened;
  const Queue queue = opened.create("jobs", spread_over(6));
  send_all(queue, one_per_group(24));
  std::vector<Delivery> held;
  while (held.size() < 24) held.push_back(queue.receive({.visibility_timeout = 1min}).value().at(0));
  REQUIRE(queue.extend(held, 1h));
  CHECK(std::ranges::all_of(
      held, [](const Delivery& one) { return one.lease_left() > 50min && one.lease_left() <= 1h; }));
  for (const Delivery& delivery : held)
    CHECK(queue.explain(delivery.id()).value().holds.at(0).receipt == delivery.receipt());
  REQUIRE(queue.erase(held));
  CHECK(queue.statistics().value().deleted == 24);
}

TEST_CASE("a large batch without keys fits into the limit of all parts together (S84)", "[ways]") {
  Opened opened;
  const Queue queue =
      opened.create("jobs", spread_over(6, {.max_messages = 500, .overflow = Overflow::drop_oldest}));
  const Session session = opened.node.open_session().value();
  const std::vector<Message> batch(500, {"x"});
  const auto ids = send_all(queue.in(session.request(1)), batch);
  CHECK(send_all(queue.in(session.request(1)), batch) == ids);
  CHECK(drain_bodies(queue).size() == 500);
  CHECK(parts_among(send_all(queue, std::vector<Message>(16, {"x"}))) == 1);
  CHECK(parts_among(send_all(queue, std::vector<Message>(17, {"x"}))) == 2);
}

TEST_CASE("batches from queues on different shards follow their weights (S27, S84)", "[ways]") {
  Opened opened;
  const std::vector<WeightedQueue> queues{{opened.create("heavy", spread_over(1)), 5},
                                          {opened.create("light", spread_over(2)), 2},
                                          {opened.create("shared"), 1}};
  for (const WeightedQueue& one : queues) send_all(one.queue, std::vector<Message>(400, {"x"}));
  for (int call = 0; call < 16; ++call)
    REQUIRE(opened.node.receive_from(queues, {.max_messages = 20}).value().size() == 20);
  for (const WeightedQueue& one : queues) CHECK(one.queue.statistics().value().received == 40U * one.weight);
}

TEST_CASE("atomic operations and deduplication across parts fail with cross_shard (S80)", "[ways]") {
  Opened opened;
  const Queue in = opened.create("in", spread_over(6));
  const Queue out = opened.create("out", {.partitions = 6, .beside = "in"});
  CHECK(in.send_each(one_per_group(12), {.atomic = true}).error() == errc::cross_shard);
  CHECK(in.send("x", {.group_id = "g", .deduplication_id = "d"}).error() == errc::cross_shard);
  CHECK(in.statistics().value().sent == 0);
  send_all(in, one_per_group(12));
  Transaction all;
  std::vector<Delivery> held;
  while (held.size() < 12) all.erase(held.emplace_back(in.receive().value().at(0)));
  CHECK(opened.node.transact(all).error() == errc::cross_shard);
  for (const Delivery& job : held)
    REQUIRE(opened.node.transact(Transaction()
                                     .erase(job)
                                     .send(out, "same", {.group_id = std::string(job.group_id())})
                                     .send(out, "any")));
  CHECK(in.statistics().value().deleted == 12);
  CHECK(drain_bodies(out).size() == 24);
}

TEST_CASE("an operator sees the parts as one queue", "[ways]") {
  Opened opened;
  const Queue queue = opened.create("jobs", spread_over(6));
  const auto ids = send_all(queue, one_per_group(50));
  std::set<MessageId> listed;
  for (std::optional<std::uint64_t> after = 0; after;) {
    const ListPage page = queue.list({.after = *after, .max_messages = 7}).value();
    for (const MessageSummary& message : page.messages) CHECK(listed.insert(message.id).second);
    after = page.next;
  }
  CHECK(listed == std::set(ids.begin(), ids.end()));
  std::vector<std::string> groups;
  for (std::optional<std::string> after = ""; after;) {
    const GroupPage page = queue.list_groups({.after = *after, .max_groups = 7}).value();
    for (const GroupSummary& group : page.groups) groups.push_back(group.group_id);
    after = page.next;
  }
  CHECK(groups.size() == 50);
  CHECK(std::ranges::is_sorted(groups));
  CHECK(queue.get(ids[9]).value().body == "9");
  CHECK_FALSE(queue.cancel(ids[9]).value().already_gone);
  CHECK(queue.cancel(ids[9]).value().already_gone);
  CHECK(queue.get(ids[9]).error() == errc::message_not_found);
  REQUIRE(queue.pause_group("10"));
  CHECK(queue.statistics().value().held == 1);
  REQUIRE(queue.pause());
  CHECK(queue.receive().value().empty());
  CHECK(queue.purge().value() == 49);
}

TEST_CASE("kicks and redrives keep their limits over all parts", "[ways]") {
  Opened opened;
  const Queue dead = opened.create("dead", spread_over(4));
  const Queue queue = opened.create("jobs", {.partitions = 4, .max_receives = 1, .beside = "dead"});
  const auto reject_all = [&] {
    for (auto got = queue.receive({.max_messages = 40}).value(); !got.empty();
         got = queue.receive({.max_messages = 40}).value())
      REQUIRE(queue.nack(got));
  };
  send_all(queue, one_per_group(40));
  reject_all();
  CHECK(queue.kick_all(25).value() == 25);
  CHECK(queue.statistics().value().parked == 15);
  REQUIRE(opened.node.edit_queue("jobs", [](QueueOptions& options) { options.dead_letter_queue = "dead"; }));
  CHECK(queue.kick_all().value() == 15);
  reject_all();
  CHECK(dead.statistics().value().ready == 40);
  REQUIRE(dead.redrive({.target = "jobs", .max_messages = 30}));
  REQUIRE(eventually([&] { return dead.redrive_status().value()->finished; }));
  CHECK(dead.redrive_status().value()->moved == 30);
  CHECK(queue.statistics().value().ready == 30);
  REQUIRE(opened.node.create_queue("other", spread_over(4)));
  CHECK(dead.redrive({.target = "other"}).error() == errc::cross_shard);
}

TEST_CASE("schedules and requests work on a queue with several parts (S77, S79)", "[ways]") {
  Opened opened;
  const Queue queue = opened.create("jobs", spread_over(6));
  for (const Message& message : one_per_group(12))
    REQUIRE(queue.put_schedule("report", {.specification = "0 0 1 1 *", .message = message.options}));
  REQUIRE(queue.put_schedule("backup", {.specification = "0 0 1 1 *"}));
  const auto schedules = queue.schedules().value();
  REQUIRE(schedules.size() == 2);
  CHECK(schedules[0].name == "backup");
  CHECK(queue.remove_schedule("report").value());
  CHECK_FALSE(queue.remove_schedule("report").value());
  for (const Message& message : one_per_group(12)) {
    const MessageId id =
        queue.send_request("question", {.message = message.options, .timeout = 1h}).value().id;
    REQUIRE(queue.receive().value().at(0).done(message.body));
    CHECK(queue.outcome(id).value().result == message.body);
  }
}

}  // namespace peerq::test
