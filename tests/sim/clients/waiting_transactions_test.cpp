// Transactions that wait for room (S112), at the leader, at a forwarding peer and through a client.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "peerq/peerq.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;
using Catch::Matchers::ContainsSubstring;

const TransactOptions long_transaction_wait{.timeout = 1h};

enum class WaitRoute : std::uint8_t { leader, follower, client };

WaitRoute each_wait_route() { return GENERATE(WaitRoute::leader, WaitRoute::follower, WaitRoute::client); }

/// Empty while the transaction waits.
using TransactionEnd = std::shared_ptr<std::optional<Error>>;

struct WaitingCluster {
  testkit::SimCluster cluster{{.peers = 3, .full_stack = true}};
  std::optional<Client> client;
  QueueService* service = nullptr;

  explicit WaitingCluster(WaitRoute route) {
    for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
    REQUIRE(cluster.node(0).add_user("admin", {.administrator = true}));
    run_for(1s);
    const std::size_t leader = cluster.leader().value();
    service = &cluster.node(route == WaitRoute::leader ? leader : (leader + 1) % 3);
    if (route == WaitRoute::client)
      service = &client.emplace(cluster.connect("admin", {leader, (leader + 1) % 3}).value());
  }
  void run_for(Milliseconds time) { cluster.scheduler().run_for(time); }

  Queue full_queue(std::string_view name) const {
    Queue queue = service->create_queue(name, {.max_messages = 1, .overflow = Overflow::block}).value();
    queue.send("old").value();
    return queue;
  }
  Delivery job(Milliseconds lease = 1h) const {
    const Queue jobs = service->declare_queue("jobs").value();
    jobs.send("job").value();
    return jobs.receive({.visibility_timeout = lease}).value().at(0);
  }
  TransactionEnd start(const Transaction& transaction, TransactOptions options = long_transaction_wait) {
    options.wait_for_room = true;
    auto end = std::make_shared<std::optional<Error>>();
    service->transact_async(transaction, options,
                            [end](const Result<std::vector<Sent>>& sent) { *end = sent.error(); });
    run_for(100ms);
    return end;
  }
  void start_send(const Queue& queue, std::string_view body) {
    queue.send_async(body, {.timeout = 1h}, [](const auto&) {});
    run_for(100ms);
  }
  std::string take(const Queue& queue) {
    std::string body(queue.receive_and_delete({.wait = 10s}).value().at(0).body());
    run_for(100ms);
    return body;
  }
};

TEST_CASE("a transaction waits for room in order with the blocked senders (S112)") {
  WaitingCluster scene(each_wait_route());
  const Queue queue = scene.full_queue("q");
  scene.start_send(queue, "1");
  const auto first = scene.start(Transaction().erase(scene.job()).send(queue, "2"));
  scene.start_send(queue, "3");
  const auto second = scene.start(Transaction().send(TypedQueue<std::string, StringCodec>(queue), "4"));
  scene.run_for(4s);
  CHECK_FALSE(*first);
  for (const char* body : {"old", "1", "2", "3", "4"}) CHECK(scene.take(queue) == body);
  CHECK(*first == errc::ok);
  CHECK(*second == errc::ok);
}

TEST_CASE("a transaction's wait ends at its timeout, its stop, a lease's end or a queue's deletion (S112)") {
  WaitingCluster scene(each_wait_route());
  const Queue queue = scene.full_queue("q");
  const auto step = [&](const Delivery& job) { return Transaction().erase(job).send(queue, "x"); };
  std::stop_source stop;
  const auto stopped = scene.start(step(scene.job()), {.stop = stop.get_token()});
  const auto late = scene.start(step(scene.job()), {.timeout = 1s});
  const auto oversized = scene.start(step(scene.job()).send(queue, "y"));
  CHECK_THAT(oversized->value().detail, ContainsSubstring("can never fit"));
  const Delivery kept = scene.job(1s);
  const auto extended = scene.start(step(kept));
  const auto lapsed = scene.start(step(scene.job(1s)));
  kept.extend(1h).value();
  stop.request_stop();
  scene.run_for(2s);
  CHECK(*stopped == errc::cancelled);
  CHECK(*scene.start(Transaction().erase(kept), {.stop = stop.get_token()}) == errc::cancelled);
  CHECK_THAT(late->value().text(), ContainsSubstring("queue_full: queue \"q\" is full"));
  CHECK(*lapsed == errc::lease_expired);
  scene.take(queue);
  CHECK(*extended == errc::ok);
  CHECK(queue.statistics().value().sent == 2);

  const auto without_source = scene.start(step(scene.job()));
  scene.service->delete_queue("jobs").value();
  scene.run_for(1s);
  CHECK(without_source->value().detail == "queue \"jobs\" was deleted");
  const auto without_target = scene.start(step(scene.job()));
  scene.service->delete_queue("q").value();
  scene.run_for(100ms);
  CHECK(without_target->value().detail == "queue \"q\" was deleted");

  const auto at_close = scene.start(Transaction().send(scene.full_queue("last"), "x"));
  CHECK(scene.service->close());
  scene.run_for(100ms);
  CHECK(*at_close == errc::closed);
}

TEST_CASE("a waiting transaction outlives the leader, and is applied once (S81, S112)") {
  WaitingCluster scene(GENERATE(WaitRoute::follower, WaitRoute::client));
  const Queue queue = scene.full_queue("q");
  const auto end = scene.start(Transaction().erase(scene.job()).send(queue, "1"));
  scene.start_send(queue, "2");
  scene.cluster.kill(scene.cluster.leader().value());
  scene.run_for(10s);
  CHECK_FALSE(*end);
  for (const char* body : {"old", "1", "2"}) CHECK(scene.take(queue) == body);
  CHECK(*end == errc::ok);
  CHECK(queue.statistics().value().sent == 3);
}

TEST_CASE("after a lost connection, only a transaction with a delete is submitted again (S112)") {
  WaitingCluster scene(GENERATE(WaitRoute::follower, WaitRoute::client));
  const Queue queue = scene.full_queue("q");
  const Topic topic = scene.service->declare_topic("news").value();
  const Transaction sends = Transaction().send(queue, "x").publish(topic, "x");
  const auto without_delete = scene.start(sends);
  const auto with_delete = scene.start(Transaction(sends).erase(scene.job()));
  scene.cluster.kill(scene.cluster.leader().value());
  scene.run_for(10s);
  topic.subscribe("reader").value();
  scene.run_for(1s);
  CHECK(*without_delete == errc::outcome_unknown);
  scene.take(queue);
  CHECK(*with_delete == errc::ok);
}

TEST_CASE("transactions that need several full queues neither deadlock nor starve (S112)") {
  WaitingCluster scene(each_wait_route());
  const Queue left = scene.full_queue("left");
  const Queue right = scene.full_queue("right");
  const auto first = scene.start(Transaction().send(left, "1").send(right, "1"));

  SECTION("in opposite orders") {
    scene.start(Transaction().send(right, "2").send(left, "2"));
    scene.start_send(left, "3");
    for (const char* body : {"old", "1", "2"}) {
      CHECK(scene.take(left) == body);
      CHECK(scene.take(right) == body);
    }
  }
  SECTION("a transaction moves messages from one to the other") {
    scene.take(right);
    CHECK(*scene.start(Transaction().erase(left.receive().value().at(0)).send(right, "moved")) == errc::ok);
    CHECK(scene.take(right) == "moved");
  }
  SECTION("the consumer of one sends to the other") {
    scene.take(right);
    right.send("moved").value();
    scene.take(left);
    CHECK(scene.take(right) == "moved");
  }
  SECTION("both always have other senders, and slow consumers") {
    for (int turn = 0; turn < 10 && !*first; ++turn) {
      const Queue& queue = turn % 2 == 0 ? left : right;
      scene.start_send(queue, "other");
      scene.run_for(1500ms);
      scene.take(queue);
    }
  }
  CHECK(*first == errc::ok);
}

TEST_CASE("a transaction does not wait behind a sender that needs its delete (S112)") {
  WaitingCluster scene(each_wait_route());
  const Queue queue =
      scene.service->create_queue("q", {.max_message_size = 10, .max_bytes = 10, .overflow = Overflow::block})
          .value();
  queue.send("123456").value();
  scene.start_send(queue, "1234567890");
  CHECK(*scene.start(Transaction().erase(queue.receive().value().at(0)).send(queue, "12345678")) == errc::ok);
}

TEST_CASE("a waiting transaction publishes at its turn, also to a new subscriber (S112)") {
  WaitingCluster scene(each_wait_route());
  const Queue queue = scene.full_queue("q");
  const TypedTopic<std::string, StringCodec> topic(scene.service->declare_topic("news").value());
  const Queue early = topic.topic().subscribe("early").value();
  const auto end = scene.start(Transaction().publish(topic, "x").publish(topic, "x").send(queue, "y"));
  const Queue late =
      topic.topic().subscribe("late", {.queue = {.content_based_deduplication = true}}).value();
  scene.run_for(1s);
  CHECK(early.statistics().value().sent == 0);
  scene.take(queue);
  CHECK(*end == errc::ok);
  CHECK(early.statistics().value().sent == 2);
  CHECK(late.statistics().value().sent == 1);
}

TEST_CASE("a transaction waits on if a dead letter takes its room first (S112)") {
  WaitingCluster scene(each_wait_route());
  const Queue queue = scene.full_queue("q");
  scene.take(queue);
  const Queue source = scene.service->declare_queue("source", {.dead_letter_queue = "q"}).value();
  source.send("dead").value();
  source.reject_async(source.receive().value().at(0), "broken", [](const auto&) {});
  const auto end = scene.start(Transaction().send(queue, "new"));
  scene.run_for(1s);
  CHECK_FALSE(*end);
  for (const char* body : {"dead", "new"}) CHECK(scene.take(queue) == body);
  CHECK(*end == errc::ok);
}

}  // namespace
}  // namespace peerq::test
