// A service declares its queues when it starts, which may be before the other peers are back (S48).

#include <algorithm>
#include <array>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

#include "peerq/testkit/cluster.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// Peer 0 is down, and knows the queue "jobs" and the topic "orders" with its subscriber "mail".
struct OutdatedPeer {
  OutdatedPeer() {
    for (std::size_t i = 0; i < 3; ++i) REQUIRE(cluster.start(i));
    REQUIRE(cluster.leader());
    REQUIRE(peer().add_user("ann", {.administrator = true}));
    REQUIRE(peer().declare_queue("jobs", {.max_receives = 3}));
    REQUIRE(peer().declare_topic("orders").value().subscribe("mail"));
    cluster.scheduler().run_for(1s);
    REQUIRE(cluster.close(0));
  }

  Node& peer() { return cluster.node(0); }
  Node& other() { return cluster.node(1); }
  void restart_alone() {
    for (const std::size_t i : {1U, 2U}) REQUIRE(cluster.close(i));
    REQUIRE(cluster.start(0));
  }
  void start_others() {
    for (const std::size_t i : {1U, 2U}) REQUIRE(cluster.start(i));
  }
  void await_readiness() {
    const auto is_ready = [this] { return peer().readiness().ready; };
    REQUIRE(cluster.scheduler().run_until(is_ready, cluster.scheduler().now() + 20s));
  }
  std::uint32_t max_receives() { return other().describe_queue("jobs").value().options.max_receives; }
  std::uint32_t copies() { return other().open_topic("orders").value().publish("order").value().queues; }
  bool has_logged(LogLevel level, const std::string& start) {
    return std::ranges::any_of(cluster.observer(0).lines(level),
                               [&start](const std::string& line) { return line.starts_with(start); });
  }

  testkit::SimCluster cluster{{.full_stack = true}};
};

}  // namespace

TEST_CASE("the first peer back after a full stop can declare an unchanged queue, and no other (S48)") {
  const bool loses_power = GENERATE(false, true);
  const QueuePlacement placement = GENERATE(QueuePlacement::shared, QueuePlacement::spread);
  CAPTURE(loses_power, placement);
  const QueueDeclaration declaration{.max_receives = 3, .placement = placement};
  testkit::SimCluster cluster({.full_stack = true, .spread = true});
  for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
  REQUIRE(cluster.leader());
  REQUIRE(cluster.node(0).declare_queue("jobs", declaration));
  cluster.scheduler().run_for(15s);
  REQUIRE(cluster.node(0).open_queue("jobs").value().send("before"));
  for (std::size_t peer = 0; peer < 3; ++peer) {
    if (loses_power) {
      cluster.cut_power(peer);
    } else {
      REQUIRE(cluster.close(peer));
    }
  }

  REQUIRE(cluster.start(0));
  const auto jobs = cluster.node(0).declare_queue("jobs", declaration);
  REQUIRE(jobs.error() == errc::ok);
  CHECK(std::ranges::any_of(cluster.observer(0).lines(LogLevel::warning), [](const std::string& line) {
    return line.starts_with("queue jobs: no leader has confirmed");
  }));
  CHECK(cluster.node(0).declare_queue("jobs", {.max_receives = 4}).error() == errc::no_quorum);
  CHECK(cluster.node(0).declare_queue("new").error() == errc::no_quorum);

  REQUIRE(cluster.start(1));
  cluster.scheduler().run_for(10s);
  CHECK(jobs->receive({.wait = 10s}).value().at(0).body() == "before");
}

TEST_CASE("a client of a peer without a quorum can declare an unchanged queue (S48)") {
  testkit::SimCluster cluster({.full_stack = true});
  for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
  REQUIRE(cluster.leader());
  REQUIRE(cluster.node(0).add_user("ann", {.administrator = true}));
  REQUIRE(cluster.node(0).declare_queue("jobs"));
  cluster.scheduler().run_for(std::chrono::seconds(1));
  for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.close(peer));
  REQUIRE(cluster.start(0));
  Client client = cluster.connect("ann", {0}).value();
  const Error error = client.declare_queue("jobs").error();
  INFO(error.text());
  CHECK(error == errc::ok);
  CHECK_FALSE(client.declare_queue("jobs", {.max_receives = 4}));
}

TEST_CASE("a peer whose catalog is out of date declares a queue at the leader (S48)") {
  testkit::SimCluster cluster({.full_stack = true});
  for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
  REQUIRE(cluster.leader());
  REQUIRE(cluster.node(0).declare_queue("jobs", {.max_receives = 3}));
  REQUIRE(cluster.close(0));
  REQUIRE(cluster.node(cluster.leader().value()).declare_queue("jobs", {.max_receives = 4}));
  REQUIRE(cluster.start(0));
  CHECK(cluster.node(0).declare_queue("jobs", {.max_receives = 3}).value().options().value().max_receives ==
        3);
}

TEST_CASE("a peer repeats the declarations that it made without a quorum before it is ready (S48, S100)") {
  OutdatedPeer test;
  const Topic topic = test.other().open_topic("orders").value();
  bool is_deleted = false;
  SECTION("nothing has changed") {}
  SECTION("the subscription has ended") { REQUIRE(topic.unsubscribe("mail")); }
  SECTION("the subjects have changed") {
    REQUIRE(topic.subscribe("mail", {.subjects = {"other"}, .resubscribe = Resubscribe::replace}));
  }
  SECTION("an option has changed") { REQUIRE(test.other().declare_queue("jobs", {.max_receives = 4})); }
  SECTION("everything was deleted") {
    REQUIRE(test.other().delete_topic("orders"));
    for (const char* queue : {"jobs", "mail"}) REQUIRE(test.other().delete_queue(queue));
    is_deleted = true;
  }
  test.restart_alone();
  REQUIRE(test.peer().declare_topic("orders").value().subscribe("mail"));
  REQUIRE(test.peer().declare_queue("jobs", {.max_receives = 3}));
  test.start_others();
  test.await_readiness();
  test.cluster.kill(0);
  CHECK(test.max_receives() == 3);
  CHECK(test.copies() == 1);
  for (const std::string name : {"queue jobs", "queue mail", "topic orders"})
    CHECK(test.has_logged(LogLevel::warning, name + " was deleted") == is_deleted);
}

TEST_CASE("a repeated declaration does not undo a later call of the same peer (S48, S100)") {
  OutdatedPeer test;
  REQUIRE(test.other().declare_queue("jobs", {.max_receives = 4}));
  test.restart_alone();
  const Topic topic = test.peer().declare_topic("orders").value();
  REQUIRE(topic.subscribe("mail"));
  REQUIRE(test.peer().declare_queue("jobs", {.max_receives = 3}));
  test.start_others();
  SECTION("unsubscribe") {
    REQUIRE(topic.unsubscribe("mail"));
    test.await_readiness();
    CHECK(test.copies() == 0);
  }
  SECTION("another declaration, or an update") {
    if (GENERATE(false, true)) {
      REQUIRE(test.peer().declare_queue("jobs", {.max_receives = 4}));
    } else {
      REQUIRE(test.peer().update_queue("jobs", QueueOptions{.max_receives = 4}));
    }
    test.await_readiness();
    CHECK(test.max_receives() == 4);
  }
  SECTION("delete") {
    REQUIRE(test.peer().delete_queue("jobs"));
    test.await_readiness();
    CHECK(test.other().open_queue("jobs").error() == errc::queue_not_found);
  }
}

TEST_CASE("a repeated declaration that the leader refuses is logged, and holds nothing up (S48)") {
  OutdatedPeer test;
  REQUIRE(test.other().delete_topic("orders"));
  SECTION("the topic has another type") {
    REQUIRE(test.other().declare_topic("orders", {.type = QueueType::fifo}));
  }
  SECTION("a queue has its name") { REQUIRE(test.other().declare_queue("orders")); }
  REQUIRE(test.other().declare_queue("jobs", {.max_receives = 4}));
  test.restart_alone();
  REQUIRE(test.peer().declare_topic("orders", {.type = QueueType::standard}));
  REQUIRE(test.peer().declare_queue("jobs", {.max_receives = 3}));
  test.start_others();
  test.await_readiness();
  CHECK(test.has_logged(LogLevel::error, "topic orders: the declaration, which was made without a quorum"));
  CHECK(test.max_receives() == 3);
}

TEST_CASE("a client repeats a declaration that it made without a quorum (S48)") {
  OutdatedPeer test;
  REQUIRE(test.other().declare_queue("jobs", {.max_receives = 4}));
  test.restart_alone();
  Client client = test.cluster.connect("ann", {0}).value();
  REQUIRE(client.declare_queue("jobs", {.max_receives = 3}));
  test.start_others();
  test.cluster.scheduler().run_for(10s);
  CHECK(test.max_receives() == 3);
}

TEST_CASE("a queue whose creation was interrupted before it reached its shard is not reported as deleted") {
  const std::size_t first_back = GENERATE(0U, 1U);
  CAPTURE(first_back);
  testkit::SimCluster cluster({.full_stack = true});
  for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
  const std::size_t leader = cluster.leader().value();
  const std::array others{(leader + 1 + first_back) % 3, (leader + 2 - first_back) % 3};
  cluster.scheduler().run_for(1s);
  cluster.drop_messages([](std::size_t, std::size_t, const port::PeerEnvelope& message) {
    return message.shard == data_shard;
  });
  cluster.scheduler().after(200ms, [&] { cluster.cut_power(leader); });
  REQUIRE_FALSE(cluster.node(others[0]).create_queue("jobs"));
  for (const std::size_t peer : others) REQUIRE(cluster.close(peer));
  cluster.drop_messages({});

  REQUIRE(cluster.start(others[0]));
  const Queue jobs = cluster.node(others[0]).declare_queue("jobs").value();
  std::vector<errc> ends;
  for (int i = 0; i < 5; ++i)
    jobs.send_async("early", {.timeout = 20s},
                    [&](const Result<Sent>& sent) { ends.push_back(sent.error().code); });
  REQUIRE(cluster.start(others[1]));
  cluster.scheduler().run_for(25s);
  CHECK(ends == std::vector(5, errc::ok));
  CHECK(jobs.send("late"));
}

}  // namespace peerq::test
