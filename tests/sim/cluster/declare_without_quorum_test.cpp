// A service declares its queues when it starts, which may be before the other peers are back (S48).

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

/// Peer 0 is down, and knows the queue "jobs" and the topic "orders" with its subscriber "mail".
struct OutdatedPeer : SimRig {
  OutdatedPeer() : SimRig({.full_stack = true}) {
    REQUIRE(peer().declare_queue("jobs", {.max_receives = 3}));
    REQUIRE(peer().declare_topic("orders").value().subscribe("mail"));
    run_for(1s);
    REQUIRE(close(0));
  }

  Node& peer() { return node(0); }
  Node& other() { return node(1); }
  void restart_alone() {
    close_all();
    REQUIRE(start(0));
  }
  void await_readiness() {
    REQUIRE(run_until([this] { return is_ready(0); }));
  }
  std::uint32_t max_receives() { return other().describe_queue("jobs").value().options.max_receives; }
  std::uint32_t copies() { return other().open_topic("orders").value().publish("order").value().queues; }
};

}  // namespace

TEST_CASE("the first peer back after a full stop can declare an unchanged queue, and no other (S48)") {
  const bool loses_power = GENERATE(false, true);
  const QueuePlacement placement = GENERATE(QueuePlacement::shared, QueuePlacement::spread);
  CAPTURE(loses_power, placement);
  const QueueDeclaration declaration{.max_receives = 3, .placement = placement};
  SimRig rig({.full_stack = true, .spread = true});
  REQUIRE(rig.node(0).declare_queue("jobs", declaration));
  rig.run_for(15s);
  REQUIRE(rig.queue_at(0, "jobs").send("before"));
  for (std::size_t peer = 0; loses_power && peer < 3; ++peer) rig.cut_power(peer);
  rig.close_all();

  REQUIRE(rig.start(0));
  const auto jobs = rig.node(0).declare_queue("jobs", declaration);
  REQUIRE(jobs.error() == errc::ok);
  CHECK(rig.lines_starting(0, LogLevel::warning, "queue jobs: no leader has confirmed") > 0);
  CHECK(rig.node(0).declare_queue("jobs", {.max_receives = 4}).error() == errc::no_quorum);
  CHECK(rig.node(0).declare_queue("new").error() == errc::no_quorum);

  REQUIRE(rig.start(1));
  rig.run_for(10s);
  CHECK(jobs->receive({.wait = 10s}).value().at(0).body() == "before");
}

TEST_CASE("a client of a peer without a quorum can declare an unchanged queue (S48)") {
  SimRig rig({.full_stack = true});
  REQUIRE(rig.node(0).declare_queue("jobs"));
  rig.run_for(1s);
  rig.close_all();
  REQUIRE(rig.start(0));
  Client& client = rig.add_client({0});
  const Error error = client.declare_queue("jobs").error();
  INFO(error.text());
  CHECK(error == errc::ok);
  CHECK_FALSE(client.declare_queue("jobs", {.max_receives = 4}));
}

TEST_CASE("a peer whose catalog is out of date declares a queue at the leader (S48)") {
  SimRig rig({.full_stack = true});
  REQUIRE(rig.node(0).declare_queue("jobs", {.max_receives = 3}));
  REQUIRE(rig.close(0));
  REQUIRE(rig.leading().declare_queue("jobs", {.max_receives = 4}));
  REQUIRE(rig.start(0));
  CHECK(rig.node(0).declare_queue("jobs", {.max_receives = 3}).value().options().value().max_receives == 3);
}

TEST_CASE("a peer repeats the declarations that it made without a quorum before it is ready (S48, S100)") {
  OutdatedPeer rig;
  const Topic topic = rig.other().open_topic("orders").value();
  bool is_deleted = false;
  SubscribeOptions subscribing;
  SECTION("nothing has changed") {}
  SECTION("the subscription has ended") { REQUIRE(topic.unsubscribe("mail")); }
  SECTION("the subjects have changed") {
    REQUIRE(topic.subscribe("mail", {.subjects = {"other"}, .resubscribe = Resubscribe::replace}));
    subscribing.resubscribe = Resubscribe::replace;
  }
  SECTION("an option has changed") { REQUIRE(rig.other().declare_queue("jobs", {.max_receives = 4})); }
  SECTION("everything was deleted") {
    REQUIRE(rig.other().delete_topic("orders"));
    for (const char* queue : {"jobs", "mail"}) REQUIRE(rig.other().delete_queue(queue));
    is_deleted = true;
  }
  rig.restart_alone();
  REQUIRE(rig.peer().declare_topic("orders").value().subscribe("mail", subscribing));
  REQUIRE(rig.peer().declare_queue("jobs", {.max_receives = 3}));
  rig.start_all();
  rig.await_readiness();
  rig.kill(0);
  CHECK(rig.max_receives() == 3);
  CHECK(rig.copies() == 1);
  for (const std::string name : {"queue jobs", "queue mail", "topic orders"})
    CHECK((rig.lines_starting(0, LogLevel::warning, name + " was deleted") > 0) == is_deleted);
}

TEST_CASE("a repeated declaration does not undo a later call of the same peer (S48, S100)") {
  OutdatedPeer rig;
  REQUIRE(rig.other().declare_queue("jobs", {.max_receives = 4}));
  rig.restart_alone();
  const Topic topic = rig.peer().declare_topic("orders").value();
  REQUIRE(topic.subscribe("mail"));
  REQUIRE(rig.peer().declare_queue("jobs", {.max_receives = 3}));
  rig.start_all();
  SECTION("unsubscribe") {
    REQUIRE(topic.unsubscribe("mail"));
    rig.await_readiness();
    CHECK(rig.copies() == 0);
  }
  SECTION("another declaration, or an update") {
    if (GENERATE(false, true)) {
      REQUIRE(rig.peer().declare_queue("jobs", {.max_receives = 4}));
    } else {
      REQUIRE(rig.peer().update_queue("jobs", QueueOptions{.max_receives = 4}));
    }
    rig.await_readiness();
    CHECK(rig.max_receives() == 4);
  }
  SECTION("delete") {
    REQUIRE(rig.peer().delete_queue("jobs"));
    rig.await_readiness();
    CHECK(rig.other().open_queue("jobs").error() == errc::queue_not_found);
  }
}

TEST_CASE("a repeated declaration that the leader refuses is logged, and holds nothing up (S48)") {
  OutdatedPeer rig;
  REQUIRE(rig.other().delete_topic("orders"));
  SECTION("the topic has another type") {
    REQUIRE(rig.other().declare_topic("orders", {.type = QueueType::fifo}));
  }
  SECTION("a queue has its name") { REQUIRE(rig.other().declare_queue("orders")); }
  REQUIRE(rig.other().declare_queue("jobs", {.max_receives = 4}));
  rig.restart_alone();
  REQUIRE(rig.peer().declare_topic("orders", {.type = QueueType::standard}));
  REQUIRE(rig.peer().declare_queue("jobs", {.max_receives = 3}));
  rig.start_all();
  rig.await_readiness();
  CHECK(rig.lines_starting(0, LogLevel::error,
                           "topic orders: the declaration, which was made without a quorum") > 0);
  CHECK(rig.max_receives() == 3);
}

TEST_CASE("a client repeats a declaration that it made without a quorum (S48)") {
  OutdatedPeer rig;
  REQUIRE(rig.other().declare_queue("jobs", {.max_receives = 4}));
  rig.restart_alone();
  Client& client = rig.add_client({0});
  REQUIRE(client.declare_queue("jobs", {.max_receives = 3}));
  rig.start_all();
  rig.run_for(10s);
  CHECK(rig.max_receives() == 3);
}

TEST_CASE("a queue whose creation was interrupted before it reached its shard is not reported as deleted") {
  const std::size_t first_back = GENERATE(0U, 1U);
  CAPTURE(first_back);
  SimRig rig({.full_stack = true});
  const std::array others{rig.nth(1 + first_back), rig.nth(2 - first_back)};
  rig.run_for(1s);
  rig.drop_messages_of(data_shard);
  rig.after(200ms, [&] { rig.cut_power(rig.first); });
  REQUIRE_FALSE(rig.node(others[0]).create_queue("jobs"));
  rig.close_all();
  rig.drop_messages({});

  REQUIRE(rig.start(others[0]));
  const Queue jobs = rig.node(others[0]).declare_queue("jobs").value();
  const Outcomes outcomes;
  for (int i = 0; i < 5; ++i) jobs.send_async("early", {.timeout = 20s}, outcomes);
  REQUIRE(rig.start(others[1]));
  rig.run_for(25s);
  CHECK(outcomes.codes() == std::vector(5, errc::ok));
  CHECK(jobs.send("late"));
}

}  // namespace peerq::test
