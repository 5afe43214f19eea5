// What must happen within a time: a call's timeout, a lease's extension, a client's discovery of the leader.

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/peerq.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

/// A test that constructs it runs three times: on a node, with spread queues, and through a client.
struct EachCaller : SimRig {
  EachCaller() : SimRig({.peers = 1, .full_stack = true, .spread = true}) {
    UNSCOPED_INFO(way);
    if (way == "spread") REQUIRE(leading().configure_shards({.spread_by_default = true}));
  }

  const std::string_view way = GENERATE("node", "spread", "client");
  QueueService& via = caller(way == "client");
};

const QueueOptions blocks_at_two{.partitions = 1, .max_messages = 2, .overflow = Overflow::block};

TEST_CASE("a wait for room ends at the caller's timeout with queue_full (S15)") {
  EachCaller rig;
  const Queue queue = make_queue(rig.via, "q", blocks_at_two);
  REQUIRE(queue.send_all(std::vector<Message>(2)));
  const SteadyTime begin = rig.now();
  const Error full = queue.send("x", {.timeout = 1s}).error();
  CHECK(full == errc::queue_full);
  CHECK(full.text().contains("`max_messages` is 2"));
  // A server is given a little less, so that the client hears of it in time.
  CHECK(rig.now() - begin >= 850ms);
  CHECK(rig.now() - begin <= 1'050ms);
  CHECK(queue.statistics().value().sent == 2);
  REQUIRE(queue.receive_and_delete());
  CHECK(queue.send("x", {.timeout = 1s}));
}

TEST_CASE("a session's send waits for room too, and is made once (S15, S18)") {
  EachCaller rig;
  const Queue queue = make_queue(rig.via, "q", blocks_at_two);
  const auto session = rig.via.open_session().value();
  const auto in = [&](std::uint64_t number) { return queue.in(session.request(number)); };
  REQUIRE(in(1).send("1"));
  REQUIRE(in(2).send("2"));
  CHECK(in(3).send("3", {.timeout = 1s}).error() == errc::queue_full);
  rig.after(1s, [&] { queue.receive_and_delete_async({}, [](const auto&) {}); });
  const Sent third = in(3).send("3").value();
  CHECK(in(3).send("3").value().id == third.id);  // although the queue is full again
  const std::vector<Message> batch(2);
  for (int room = 0; room < 2; ++room) {  // all or none
    CHECK(in(4).send_each(batch, {.timeout = 1s}).error() == errc::queue_full);
    REQUIRE(queue.receive_and_delete().value().size() == 1);
  }
  CHECK(in(4).send_each(batch).value().size() == 2);
  CHECK(queue.statistics().value().sent == 5);
}

TEST_CASE("a batch is never disowned as a whole when one part has stored its messages (S80)") {
  EachCaller rig;
  const Queue queue =
      make_queue(rig.via, "jobs", spread_over(2, {.max_messages = 4, .overflow = Overflow::block}));
  const Message first{"x", {.group_id = "0"}};
  const QueueId full = send_all(queue, {first, first}).at(0).incarnation;  // each part has half of the limit
  // No more than fits into the other part: in a client's session, each part takes all of its share or none.
  const auto results = queue.send_each(one_per_group(3), {.timeout = 1s}).value();
  const auto stored = std::ranges::count_if(results, [](const auto& one) { return one.has_value(); });
  CHECK_FALSE(results.at(0));
  CHECK(stored > 0);
  CHECK(
      std::ranges::none_of(results, [full](const auto& one) { return one && one->id.incarnation == full; }));
  CHECK(queue.statistics().value().sent == 2 + static_cast<std::uint64_t>(stored));
}

TEST_CASE("a request that repeats one whose outcome is gone is unknown, not undone (S57, S77)") {
  EachCaller rig;
  const Queue work = make_queue(rig.via, "work");
  const Consumer worker(work, [](const Delivery&) { return done_with("answer"); });
  const RequestOptions options{.message = {.deduplication_id = "order-7"}, .timeout = 2s};
  CHECK(work.request("question", options).value().result == "answer");
  rig.run_for(2'100ms);
  CHECK(work.request("question", options).error() == errc::outcome_unknown);
}

TEST_CASE("a request without an answer ends at its timeout, and its message with it (S77)") {
  EachCaller rig;
  const Queue work = make_queue(rig.via, "work");
  const auto outcome = work.request("question", {.timeout = 2s});
  // The waiter's timeout races with the message's own deadline.
  CHECK((outcome ? outcome->kind == OutcomeKind::expired : outcome.error() == errc::outcome_unknown));
  rig.run_for(1s);
  CHECK(work.statistics().value().expired == 1);
  CHECK(work.receive().value().empty());
}

TEST_CASE("while one message of a group is handled, the leases of all behind it are extended (S35, S44)") {
  EachCaller rig;
  const Queue queue = make_queue(rig.via, "line", {.type = QueueType::fifo, .visibility_timeout = 3s});
  for (const char* body : {"1", "2", "3", "4"}) REQUIRE(queue.send(body, {.group_id = "g"}));
  std::string handled;
  const Consumer consumer(queue, {.concurrency = 1, .prefetch = 9}, [&](const Delivery& delivery) {
    handled += delivery.body();
    CHECK(delivery.attempt() == 1);
    rig.run_for(2s);
  });
  rig.run_for(20s);
  CHECK(handled == "1234");
  CHECK(queue.statistics().value().deleted == 4);
  CHECK(consumer.statistics().leases_lost == 0);
}

TEST_CASE("a consumer extends the lease of a transaction that waits for room (S112)") {
  EachCaller rig;
  const Queue narrow = make_queue(rig.via, "narrow", blocks_at_two);
  const Queue input =
      make_queue(rig.via, "input", {.partitions = 1, .visibility_timeout = 3s, .beside = "narrow"});
  REQUIRE(narrow.send_all(std::vector<Message>(2)));
  REQUIRE(input.send("job"));
  Consumer consumer(input, {.concurrency = 1, .prefetch = 2}, [&](const Delivery& job) {
    const auto step = Transaction().erase(job).send(narrow, "result");
    rig.via.transact(step, {.timeout = 1h, .wait_for_room = true}).value();
  });
  rig.after(10s, [&] {
    CHECK(consumer.statistics().handled == 0);
    narrow.receive_and_delete_async({}, [](const auto&) {});
  });
  rig.run_for(12s);
  CHECK(input.statistics().value().deleted == 1);
  CHECK(input.statistics().value().received == 1);
  CHECK(consumer.statistics().handled == 1);
  CHECK(consumer.statistics().leases_lost == 0);
}

TEST_CASE("a client given one follower finds the leader after that follower closes") {
  SimRig rig({.peers = 3, .full_stack = true});
  const std::size_t follower = (rig.await_leader() + 1) % 3;
  rig.run_for(1s);
  std::vector<std::string> received;
  Client& client = rig.add_client({follower});
  const Queue queue = client.create_queue("orders").value();
  queue.receive_async({.wait = 30s}, [&](const auto& got) {
    received = bodies_among(got.value_or(std::vector<Delivery>()));
  });
  rig.run_for(8s);  // two of its pings
  REQUIRE(rig.close(follower));
  CHECK_NOTHROW(queue.send("late").value());
  rig.run_for(1s);
  CHECK(received == std::vector<std::string>{"late"});
  CHECK(client.close());
}

}  // namespace
}  // namespace peerq::test
