// Transactions that wait for room (S112), at the leader, at a forwarding peer and through a client.

#include <catch2/matchers/catch_matchers_string.hpp>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "peerq/peerq.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

using Catch::Matchers::ContainsSubstring;

const TransactOptions long_transaction_wait{.timeout = 1h};

enum class WaitRoute : std::uint8_t { leader, follower, client };

WaitRoute each_wait_route() { return GENERATE(WaitRoute::leader, WaitRoute::follower, WaitRoute::client); }

/// Empty while the transaction waits.
using TransactionEnd = std::shared_ptr<std::optional<Error>>;

/// Its calls take the given route.
struct WaitingCalls : SimRig {
  explicit WaitingCalls(WaitRoute route) : SimRig({.full_stack = true}) {
    run_for(1s);
    via = &node(route == WaitRoute::leader ? first : follower);
    if (route == WaitRoute::client) via = &add_client({first, follower});
  }

  Queue full_queue(std::string_view name) const {
    Queue queue = via->create_queue(name, {.max_messages = 1, .overflow = Overflow::block}).value();
    queue.send("old").value();
    return queue;
  }
  Delivery job(Milliseconds lease = 1h) const {
    const Queue jobs = via->declare_queue("jobs").value();
    jobs.send("job").value();
    return jobs.receive({.visibility_timeout = lease}).value().at(0);
  }
  TransactionEnd begin(const Transaction& transaction, TransactOptions options = long_transaction_wait) {
    options.wait_for_room = true;
    auto end = std::make_shared<std::optional<Error>>();
    via->transact_async(transaction, options,
                        [end](const Result<std::vector<Sent>>& sent) { *end = sent.error(); });
    run_for(100ms);
    return end;
  }
  void begin_send(const Queue& queue, std::string_view body) {
    queue.send_async(body, {.timeout = 1h}, [](const auto&) {});
    run_for(100ms);
  }
  std::string take(const Queue& queue) {
    std::string body(queue.receive_and_delete({.wait = 10s}).value().at(0).body());
    run_for(100ms);
    return body;
  }

  QueueService* via = nullptr;
};

TEST_CASE("a transaction waits for room in order with the blocked senders (S112)") {
  WaitingCalls rig(each_wait_route());
  const Queue queue = rig.full_queue("q");
  rig.begin_send(queue, "1");
  const auto first = rig.begin(Transaction().erase(rig.job()).send(queue, "2"));
  rig.begin_send(queue, "3");
  const auto second = rig.begin(Transaction().send(TypedQueue<std::string, StringCodec>(queue), "4"));
  rig.run_for(4s);
  CHECK_FALSE(*first);
  for (const char* body : {"old", "1", "2", "3", "4"}) CHECK(rig.take(queue) == body);
  CHECK(*first == errc::ok);
  CHECK(*second == errc::ok);
}

TEST_CASE("a transaction's wait ends at its timeout, its stop, a lease's end or a queue's deletion (S112)") {
  WaitingCalls rig(each_wait_route());
  const Queue queue = rig.full_queue("q");
  const auto step = [&](const Delivery& job) { return Transaction().erase(job).send(queue, "x"); };
  std::stop_source stop;
  const auto stopped = rig.begin(step(rig.job()), {.stop = stop.get_token()});
  const auto late = rig.begin(step(rig.job()), {.timeout = 1s});
  const auto oversized = rig.begin(step(rig.job()).send(queue, "y"));
  CHECK_THAT(oversized->value().detail, ContainsSubstring("can never fit"));
  const Delivery kept = rig.job(1s);
  const auto extended = rig.begin(step(kept));
  const auto lapsed = rig.begin(step(rig.job(1s)));
  kept.extend(1h).value();
  stop.request_stop();
  rig.run_for(2s);
  CHECK(*stopped == errc::cancelled);
  CHECK(*rig.begin(Transaction().erase(kept), {.stop = stop.get_token()}) == errc::cancelled);
  CHECK_THAT(late->value().text(), ContainsSubstring("queue_full: queue \"q\" is full"));
  CHECK(*lapsed == errc::lease_expired);
  rig.take(queue);
  CHECK(*extended == errc::ok);
  CHECK(queue.statistics().value().sent == 2);

  const auto without_source = rig.begin(step(rig.job()));
  rig.via->delete_queue("jobs").value();
  rig.run_for(1s);
  CHECK(without_source->value().detail == "queue \"jobs\" was deleted");
  const auto without_target = rig.begin(step(rig.job()));
  rig.via->delete_queue("q").value();
  rig.run_for(100ms);
  CHECK(without_target->value().detail == "queue \"q\" was deleted");

  const auto at_close = rig.begin(Transaction().send(rig.full_queue("last"), "x"));
  CHECK(rig.via->close());
  rig.run_for(100ms);
  CHECK(*at_close == errc::closed);
}

TEST_CASE("a waiting transaction outlives the leader, and is applied once (S81, S112)") {
  WaitingCalls rig(GENERATE(WaitRoute::follower, WaitRoute::client));
  const Queue queue = rig.full_queue("q");
  const auto end = rig.begin(Transaction().erase(rig.job()).send(queue, "1"));
  rig.begin_send(queue, "2");
  rig.kill(rig.await_leader());
  rig.run_for(10s);
  CHECK_FALSE(*end);
  for (const char* body : {"old", "1", "2"}) CHECK(rig.take(queue) == body);
  CHECK(*end == errc::ok);
  CHECK(queue.statistics().value().sent == 3);
}

TEST_CASE("after a lost connection, only a transaction with a delete is submitted again (S112)") {
  WaitingCalls rig(GENERATE(WaitRoute::follower, WaitRoute::client));
  const Queue queue = rig.full_queue("q");
  const Topic topic = rig.via->declare_topic("news").value();
  const Transaction sends = Transaction().send(queue, "x").publish(topic, "x");
  const auto without_delete = rig.begin(sends);
  const auto with_delete = rig.begin(Transaction(sends).erase(rig.job()));
  rig.kill(rig.await_leader());
  rig.run_for(10s);
  topic.subscribe("reader").value();
  rig.run_for(1s);
  CHECK(*without_delete == errc::outcome_unknown);
  rig.take(queue);
  CHECK(*with_delete == errc::ok);
}

TEST_CASE("transactions that need several full queues neither deadlock nor starve (S112)") {
  WaitingCalls rig(each_wait_route());
  const Queue left = rig.full_queue("left");
  const Queue right = rig.full_queue("right");
  const auto first = rig.begin(Transaction().send(left, "1").send(right, "1"));

  SECTION("in opposite orders") {
    rig.begin(Transaction().send(right, "2").send(left, "2"));
    rig.begin_send(left, "3");
    for (const char* body : {"old", "1", "2"}) {
      CHECK(rig.take(left) == body);
      CHECK(rig.take(right) == body);
    }
  }
  SECTION("a transaction moves messages from one to the other") {
    rig.take(right);
    CHECK(*rig.begin(Transaction().erase(left.receive().value().at(0)).send(right, "moved")) == errc::ok);
    CHECK(rig.take(right) == "moved");
  }
  SECTION("the consumer of one sends to the other") {
    rig.take(right);
    right.send("moved").value();
    rig.take(left);
    CHECK(rig.take(right) == "moved");
  }
  SECTION("both always have other senders, and slow consumers") {
    for (int turn = 0; turn < 10 && !*first; ++turn) {
      const Queue& queue = turn % 2 == 0 ? left : right;
      rig.begin_send(queue, "other");
      rig.run_for(1500ms);
      rig.take(queue);
    }
  }
  CHECK(*first == errc::ok);
}

TEST_CASE("a transaction does not wait behind a sender that needs its delete (S112)") {
  WaitingCalls rig(each_wait_route());
  const Queue queue =
      rig.via->create_queue("q", {.max_message_size = 10, .max_bytes = 10, .overflow = Overflow::block})
          .value();
  queue.send("123456").value();
  rig.begin_send(queue, "1234567890");
  CHECK(*rig.begin(Transaction().erase(queue.receive().value().at(0)).send(queue, "12345678")) == errc::ok);
}

TEST_CASE("a waiting transaction publishes at its turn, also to a new subscriber (S112)") {
  WaitingCalls rig(each_wait_route());
  const Queue queue = rig.full_queue("q");
  const TypedTopic<std::string, StringCodec> topic(rig.via->declare_topic("news").value());
  const Queue early = topic.topic().subscribe("early").value();
  const auto end = rig.begin(Transaction().publish(topic, "x").publish(topic, "x").send(queue, "y"));
  const Queue late =
      topic.topic().subscribe("late", {.queue = {.content_based_deduplication = true}}).value();
  rig.run_for(1s);
  CHECK(early.statistics().value().sent == 0);
  rig.take(queue);
  CHECK(*end == errc::ok);
  CHECK(early.statistics().value().sent == 2);
  CHECK(late.statistics().value().sent == 1);
}

TEST_CASE("a transaction waits on if a dead letter takes its room first (S112)") {
  WaitingCalls rig(each_wait_route());
  const Queue queue = rig.full_queue("q");
  rig.take(queue);
  const Queue source = rig.via->declare_queue("source", {.dead_letter_queue = "q"}).value();
  source.send("dead").value();
  source.reject_async(source.receive().value().at(0), "broken", [](const auto&) {});
  const auto end = rig.begin(Transaction().send(queue, "new"));
  rig.run_for(1s);
  CHECK_FALSE(*end);
  for (const char* body : {"dead", "new"}) CHECK(rig.take(queue) == body);
  CHECK(*end == errc::ok);
}

}  // namespace
}  // namespace peerq::test
