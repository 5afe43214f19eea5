// Dead letters between shards, and redrive, through the API.

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <string>

#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"

namespace peerq::test {
namespace {

using Catch::Matchers::ContainsSubstring;

Queue make_source(Opened& opened, Durability durability = Durability::sync) {
  QueueOptions options;
  options.durability = durability;
  options.dead_letter_queue = "orders.dead";
  return opened.create("orders", options);
}

void reject_all(const Queue& queue, std::string_view reason) {
  for (;;) {
    const auto held = queue.receive({.max_messages = 100}).value();
    if (held.empty()) return;
    for (const auto& result : queue.reject(held, reason).value()) REQUIRE(result);
  }
}

bool is_finished(const Queue& queue) {
  const auto status = queue.redrive_status().value();
  return status && status->finished;
}

TEST_CASE("a redrive brings rejected messages back with a fresh count (S39)", "[ways]") {
  Opened opened;
  const Queue orders = make_source(opened);
  const MessageId id = orders.send("a").value().id;
  reject_all(orders, "bad address");
  const Queue dead = opened.node.open_queue("orders.dead").value();
  CHECK(dead.redrive_status().value() == std::nullopt);
  CHECK(dead.redrive_dry_run().value() == 1);
  CHECK(dead.redrive_dry_run({.causes = {FailureCause::time_to_live}}).value() == 0);
  REQUIRE(dead.redrive());
  REQUIRE(eventually([&] { return is_finished(dead); }));
  CHECK(dead.redrive_status().value()->moved == 1);
  const auto again = orders.receive().value();
  REQUIRE(again.size() == 1);
  CHECK(again[0].id() == id);
  CHECK(again[0].receive_count() == 1);
  CHECK(again[0].failure().last_error == "bad address");
}

TEST_CASE("a message that fails again after a redrive tells of both failures (S38)", "[ways]") {
  Opened opened;
  const Queue orders = make_source(opened);
  REQUIRE(orders.send("a"));
  reject_all(orders, "bad address");
  const Queue dead = opened.node.open_queue("orders.dead").value();
  REQUIRE(dead.redrive());
  REQUIRE(eventually([&] { return is_finished(dead); }));
  reject_all(orders, "no such world");
  const Failure failure = dead.peek(1).value().at(0).failure;
  CHECK(failure.last_error == "no such world");
  REQUIRE(failure.history.size() == 2);
  CHECK(failure.history[0].error == "bad address");
  CHECK(failure.history[1].error == "no such world");
  CHECK(failure.history[1].queue == "orders");
  CHECK(failure.history[1].cause == FailureCause::rejected);
  CHECK(failure.history[1].attempts == 1);
  CHECK(failure.history[0].at <= failure.history[1].at);
  CHECK(failure.history[0].at > std::chrono::system_clock::time_point());
  CHECK(dead.receive().value().at(0).failure().history.size() == 2);
}

TEST_CASE("a dry run counts what a redrive would move (S39)", "[ways]") {
  Opened opened;
  const Queue orders = make_source(opened);
  const Queue other = opened.create("other");
  REQUIRE(orders.send("a"));
  reject_all(orders, "no");
  const Queue dead = opened.node.open_queue("orders.dead").value();
  REQUIRE(dead.redrive({.target = "other"}));
  REQUIRE(eventually([&] { return is_finished(dead); }));
  CHECK(other.statistics().value().ready == 1);
  CHECK(other.redrive_dry_run().value() == 0);
  REQUIRE(other.redrive());
  REQUIRE(eventually([&] { return is_finished(other); }));
  CHECK(other.redrive_status().value()->moved == 0);
}

TEST_CASE("messages of a deleted queue are redriven to a target only, and can be asked for (S73)", "[ways]") {
  Opened opened;
  const Queue orders = make_source(opened);
  const Queue other = opened.create("other", {.dead_letter_queue = "orders.dead"});
  REQUIRE(orders.send("a"));
  REQUIRE(orders.send("b"));
  REQUIRE(other.send("c"));
  reject_all(orders, "no");
  reject_all(other, "no");
  REQUIRE(opened.node.delete_queue("orders"));
  REQUIRE(opened.node.create_queue("orders"));  // another one of this name is not their source
  const Queue dead = opened.node.open_queue("orders.dead").value();
  CHECK(dead.redrive_dry_run().value() == 1);
  REQUIRE(dead.redrive());
  REQUIRE(eventually([&] { return is_finished(dead); }));
  const RedriveStatus status = *dead.redrive_status().value();
  CHECK(status.moved == 1);
  CHECK(status.failed == 2);
  CHECK(status.last_error == errc::queue_deleted);
  reject_all(other, "no");
  const RedriveOptions options{.target = "other", .source = "orders"};
  CHECK(dead.redrive_dry_run(options).value() == 2);
  REQUIRE(dead.redrive(options));
  REQUIRE(eventually([&] { return is_finished(dead); }));
  CHECK(dead.redrive_status().value()->moved == 2);
  CHECK(dead.redrive_status().value()->last_error == errc::ok);
}

TEST_CASE("a redrive of all messages also moves those that were sent directly (S73)", "[ways]") {
  for (const Durability durability : {Durability::sync, Durability::memory}) {
    Opened opened;
    const Queue orders = make_source(opened);
    const Queue dead = opened.node.open_queue("orders.dead").value();
    const Queue other = opened.create("other", {.durability = durability});
    const MessageId id = dead.send("straight", {.deduplication_id = "d"}).value().id;
    REQUIRE(orders.send("a"));
    reject_all(orders, "no");
    CHECK(dead.redrive({.all_messages = true}).error() == errc::invalid_argument);
    CHECK(dead.redrive({.target = "other", .source = "orders", .all_messages = true}).error() ==
          errc::invalid_argument);
    CHECK(dead.redrive_dry_run({.target = "other"}).value() == 1);
    const RedriveOptions all{.target = "other", .max_messages = 2, .all_messages = true};
    CHECK(dead.redrive_dry_run(all).value() == 2);
    dead.redrive(all).value();
    REQUIRE(eventually([&] { return is_finished(dead); }));
    CHECK(other.statistics().value().ready == 2);
    CHECK(dead.statistics().value().ready == 0);
    CHECK_FALSE(other.get(id).value().is_dead_letter);
  }
}

TEST_CASE("the counters of a queue add up after a redrive, on both sides (S39)", "[ways]") {
  Opened opened;
  const Queue orders = make_source(opened);
  for (int i = 0; i < 5; ++i) REQUIRE(orders.send("x"));
  reject_all(orders, "no");
  const Queue dead = opened.node.open_queue("orders.dead").value();
  REQUIRE(dead.redrive());
  REQUIRE(eventually([&] { return is_finished(dead); }));
  const auto left = dead.statistics().value();
  CHECK(left.arrived == 5);
  CHECK(left.redriven == 5);
  CHECK(left.ready == 0);
  const auto back = orders.statistics().value();
  CHECK(back.sent + back.arrived == back.ready + back.dead_lettered);
  CHECK(back.redriven == 0);
}

TEST_CASE("a redrive goes on after a restart, and can be stopped (S39)", "[ways]") {
  Opened opened;
  const Queue orders = make_source(opened);
  std::vector<Message> messages(50);
  REQUIRE(orders.send_each(messages));
  reject_all(orders, "no");
  REQUIRE(opened.node.open_queue("orders.dead").value().redrive({.rate = 20}));
  opened.reopen();
  const Queue dead = opened.node.open_queue("orders.dead").value();
  CHECK(dead.redrive().error() == errc::in_use);
  REQUIRE(eventually([&] { return dead.redrive_status().value()->moved > 5; }));
  REQUIRE(dead.stop_redrive());
  CHECK(is_finished(dead));
  const auto moved = dead.redrive_status().value()->moved;
  CHECK(moved < 50);
  CHECK(opened.node.open_queue("orders").value().statistics().value().ready == moved);
}

TEST_CASE("dead letters of a memory queue go to a durable queue and survive (S41)", "[ways]") {
  const auto durability = Durability::memory;
  Opened opened;
  REQUIRE(opened.node.create_queue("orders.dead"));
  const Queue orders = make_source(opened, durability);
  std::vector<Message> messages(200);
  for (std::size_t i = 0; i < messages.size(); ++i) messages[i].body = "m" + std::to_string(i);
  REQUIRE(orders.send_each(messages));
  reject_all(orders, "no");
  const Queue dead = opened.node.open_queue("orders.dead").value();
  REQUIRE(eventually([&] { return dead.statistics().value().ready == 200; }));
  REQUIRE(eventually([&] { return orders.statistics().value().dead_lettered == 200; }));
  const auto peeked = dead.peek(200).value();
  REQUIRE(peeked.size() == 200);
  CHECK(peeked[0].body == "m0");
  CHECK(peeked[199].body == "m199");
  opened.reopen();
  const Queue left = opened.node.open_queue("orders.dead").value();
  CHECK(left.statistics().value().ready == 200);
  // Back into the memory queue, which is empty now, and once more away from it.
  REQUIRE(left.redrive());
  const Queue back = opened.node.open_queue("orders").value();
  REQUIRE(eventually([&] { return back.statistics().value().ready == 200; }));
  REQUIRE(eventually([&] { return left.statistics().value().ready == 0; }));
  reject_all(back, "again");
  REQUIRE(eventually([&] { return left.statistics().value().ready == 200; }));
}

TEST_CASE("dead letters of an interval queue go to a durable queue (S41)", "[ways]") {
  Opened opened;
  REQUIRE(opened.node.create_queue("orders.dead"));
  const Queue orders = make_source(opened, Durability::interval);
  REQUIRE(orders.send("a"));
  reject_all(orders, "no");
  const Queue dead = opened.node.open_queue("orders.dead").value();
  REQUIRE(eventually([&] { return dead.statistics().value().ready == 1; }));
  opened.reopen();
  CHECK(opened.node.open_queue("orders").value().statistics().value().ready == 0);
  CHECK(opened.node.open_queue("orders.dead").value().statistics().value().ready == 1);
}

TEST_CASE("a redrive that cannot be is refused by the name of what is wrong (S39)", "[ways]") {
  Opened opened;
  const Queue orders = make_source(opened);
  const Queue dead = opened.node.open_queue("orders.dead").value();
  REQUIRE(opened.node.create_queue("steps", {.type = QueueType::fifo}));
  CHECK_THAT(dead.redrive({.target = "nobody"}).error().text(),
             ContainsSubstring("`target` queue \"nobody\""));
  CHECK(dead.redrive({.target = "nobody"}).error() == errc::queue_not_found);
  CHECK(dead.redrive({.target = "steps"}).error() == errc::invalid_argument);
  CHECK(dead.redrive({.target = "orders.dead"}).error() == errc::invalid_argument);
  CHECK(dead.redrive({.source = ""}).error() == errc::invalid_argument);
  CHECK(dead.redrive_dry_run({.source = ""}).error() == errc::invalid_argument);
  CHECK(dead.redrive({.source = "bad name"}).error() == errc::invalid_name);
  CHECK(dead.redrive({.causes = {FailureCause::none}}).error() == errc::invalid_argument);
}

}  // namespace
}  // namespace peerq::test
