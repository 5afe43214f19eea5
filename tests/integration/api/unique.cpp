// Unique and debounced messages (S96, S97) and `cancel_running` (S98), through the API.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <memory>
#include <stop_token>
#include <string>
#include <vector>

#include "harness/sim/rig.hpp"
#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "peerq/sqs_rules.hpp"
#include "peerq/testkit/node.hpp"
#include "support/eventually.hpp"

namespace peerq::test::unique_jobs {
namespace {

using Texts = std::vector<std::string>;
constexpr auto keep_first = DeduplicationMode::keep_first;
constexpr auto keep_last = DeduplicationMode::keep_last;

SendOptions with_id(const std::string& id = "id") { return {.deduplication_id = id}; }

Texts drain(const Queue& queue) {
  return bodies_among(queue.receive_and_delete({.max_messages = 100, .wait = wait_limit}).value());
}

TEST_CASE("unique: ids survive a restart, and a repeated session call replaces nothing (S96, S97)",
          "[ways]") {
  Opened opened;
  const Milliseconds window = GENERATE(0ms, 600'000ms);
  Queue queue =
      opened.node.declare_queue("q", {.deduplication_window = window, .deduplication_mode = keep_last})
          .value();
  const RequestId request = opened.node.open_session().value().request(1);
  const Sent first = queue.in(request).send("first", with_id()).value();
  REQUIRE(queue.send("second", with_id()));
  opened.reopen(queue);
  const Sent last = queue.send("last", with_id()).value();
  CHECK(queue.in(request).send("first", with_id()).value().id == first.id);
  const auto running = queue.receive({.max_messages = 10}).value();
  REQUIRE(running.size() == 1);
  CHECK(running[0].body() == "last");
  CHECK(running[0].id() == last.id);
  REQUIRE(queue.send("during", with_id()));
  CHECK(queue.cancel(last.id).error() == errc::lease_held);
  CHECK_FALSE(queue.cancel_running(last.id).value().already_gone);
  CHECK(queue.cancel_running(last.id).value().already_gone);
  CHECK(drain(queue) == Texts{"during"});
}

TEST_CASE("unique: a copy with pasts has the same holders (S96)", "[ways]") {
  Opened opened;
  const QueueOptions options{.deduplication_scope = DeduplicationScope::group,
                             .content_based_deduplication = true,
                             .deduplication_mode = keep_first};
  const Queue from = opened.create("from", options);
  const Queue to = opened.create("to", options);
  REQUIRE(from.send("same", {.group_id = "g"}));
  REQUIRE(from.receive().value().at(0).release());
  REQUIRE(from.send("same", {.group_id = "g"}));
  REQUIRE(from.send("named", {.group_id = "g", .deduplication_id = "id"}));
  const auto keys_in = [](const Queue& queue) {
    Texts keys;
    const ListPage page = queue.list().value();
    for (const MessageSummary& message : page.messages) keys.push_back(message.unique_key);
    return keys;
  };
  const Texts ids = keys_in(from);
  const ListPage page = from.list().value();
  REQUIRE(ids.size() == 3);
  CHECK(ids[0].empty());
  CHECK(ids[2] == "id");
  std::vector<Message> messages;
  for (std::size_t i = 0; i < ids.size(); ++i)
    messages.push_back({page.messages[i].body, {.group_id = "g", .deduplication_id = ids[i]}});
  REQUIRE(send_with_pasts(to, messages, std::vector<MessagePast>(3), {}));
  CHECK(to.send("same", {.group_id = "g"}).value().deduplicated);
  CHECK(keys_in(to) == ids);
}

TEST_CASE("unique: an imported parked message holds no id (S96)", "[ways]") {
  Opened opened;
  const Queue queue = opened.create("q", {.deduplication_mode = keep_first});
  const std::vector<Message> messages{{"failed", with_id()}};
  const std::vector<MessagePast> pasts{{.receive_count = 1, .parked = true}};
  REQUIRE(all_succeeded(send_with_pasts(queue, messages, pasts, {})));
  CHECK_FALSE(queue.send("new", with_id()).value().deduplicated);
  CHECK(queue.statistics().value().parked == 1);
  CHECK(queue.statistics().value().ready == 1);
}

TEST_CASE("unique: refused combinations say why (S96)", "[ways]") {
  Opened opened;
  const Queue queue = opened.create("q", {.deduplication_mode = keep_first});
  const auto check = [](const Error& error, errc code) {
    CAPTURE(error.text());
    CHECK(error == code);
    CHECK(error.detail.contains("deduplication_mode"));
  };
  check(opened.node.update_queue("q", QueueOptions{.deduplication_mode = keep_last}).error(),
        errc::invalid_argument);
  check(opened.node.spread_queue("q").error(), errc::not_supported);
  check(with_sqs_rules(queue).send("body", with_id()).error(), errc::not_supported);
  CHECK(queue.statistics().value().sent == 0);
  const ScheduleOptions schedule{.specification = "@yearly", .message = with_id()};
  check(opened.create("plain").put_schedule("s", schedule).error(), errc::invalid_argument);
  REQUIRE(queue.put_schedule("s", schedule));
  CHECK(queue.get_schedule("s").value().value().message.deduplication_id == "id");
}

TEST_CASE("unique: a replacement in a blocking queue needs no room, and overtakes no send (S97)", "[ways]") {
  Opened opened;
  const Queue queue = opened.create("q", {.max_message_size = 8,
                                          .max_messages = 2,
                                          .max_bytes = 8,
                                          .overflow = Overflow::block,
                                          .deduplication_mode = keep_last});
  REQUIRE(queue.send("rest"));
  REQUIRE(queue.send("old", with_id()));
  REQUIRE(queue.send("fits", with_id()));
  const std::vector<Message> twice{{"too long", with_id()}, {"next", with_id()}};
  REQUIRE(queue.send_all(twice));
  const auto stored = std::make_shared<std::atomic<int>>(0);
  for (const char* body : {"longer", "last"})
    queue.send_async(body, with_id(), [stored](const Result<Sent>& sent) { *stored += sent ? 1 : 0; });
  CHECK(queue.receive_and_delete().value().at(0).body() == "rest");
  REQUIRE(eventually([&] { return *stored == 2; }));
  CHECK(drain(queue) == Texts{"last"});
}

TEST_CASE("unique: a schedule's run holds the id of its content, as a send does (S96)", "[ways]") {
  Opened opened;
  const Queue queue = opened.node
                          .declare_queue("jobs", {.content_based_deduplication = true,
                                                  .deduplication_mode = DeduplicationMode::keep_first})
                          .value();
  REQUIRE(queue.send("report", {.group_id = "ann"}));
  REQUIRE(
      queue.put_schedule("daily", {.specification = "1s", .body = "report", .message = {.group_id = "ann"}}));
  const auto runs = [&queue] { return queue.schedules().value().at(0); };
  REQUIRE(eventually([&] { return runs().sent + runs().missed_runs > 0; }));
  CHECK(queue.statistics().value().ready == 1);
  CHECK(queue.get_schedule("daily").value().value_or(ScheduleOptions()).message.deduplication_id.empty());
}

TEST_CASE("unique: a spread queue has one holder for sends and schedules, also after a failover (S96, S98)") {
  SimRig rig({.full_stack = true, .spread = true});
  const DeduplicationMode mode = GENERATE(keep_first, keep_last);
  REQUIRE(rig.node(0).create_queue(
      "q", {.partitions = 3, .placement = QueuePlacement::spread, .deduplication_mode = mode}));
  const std::size_t leader = rig.await_leader();
  const Queue queue = rig.queue_at((leader + 1) % 3, "q");
  const Texts ids{"a", "b", "c", "d"};
  for (const std::string& id : ids) {
    REQUIRE(queue.send("first", with_id(id)));
    REQUIRE(queue.put_schedule("for-" + id, {.specification = "every 1s", .message = with_id(id)}));
  }
  const SendOptions elsewhere{.group_id = "g", .deduplication_id = "a"};
  CHECK(queue.send("body", elsewhere).error() == errc::cross_shard);
  CHECK(queue.put_schedule("s", {.specification = "@daily", .message = elsewhere}).error() ==
        errc::cross_shard);
  rig.kill(leader);
  rig.run_for(3s);
  for (const std::string& id : ids) REQUIRE(queue.send("last", {.group_id = id, .deduplication_id = id}));
  CHECK(queue.statistics().value().ready == 4);
  CHECK(queue.schedules().value().at(0).missed_runs > 0);
  const Delivery running = queue.receive({.wait = 5s}).value().at(0);
  CHECK(running.body() == (mode == keep_first ? "first" : "last"));
  CHECK_FALSE(queue.cancel_running(running.id()).value().already_gone);
  rig.run_for(2s);
  CHECK(queue.statistics().value().ready == 4);
}

TEST_CASE("unique: cancel_running works at once after a failover (S98)") {
  SimRig rig({.full_stack = true, .spread = true});
  const MessageId id = rig.node(0).create_queue("q").value().send("body").value().id;
  rig.run_for(1s);
  const std::size_t leader = rig.await_leader();
  const Queue queue = rig.queue_at((leader + 1) % 3, "q");
  rig.kill(leader);
  CHECK(queue.cancel_running(id).error().text() == Error().text());
}

TEST_CASE("unique: cancel_running stops only its handler, at the next extension, and is no failure (S98)") {
  const QueueType type = GENERATE(QueueType::standard, QueueType::fifo);
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue queue = node.create_queue("q", {.type = type, .visibility_timeout = 10s}).value();
  for (const char* body : {"before", "cancelled", "after", "last"})
    REQUIRE(queue.send(body, {.group_id = "g"}));
  Texts events;
  const auto handler = [&](const Delivery& job, const std::stop_token& stop) {
    if (job.body() == "cancelled" && queue.cancel_running(job.id())) simulation.run_for(6s);
    if (job.receive_count() != 1) events.emplace_back("an attempt was used up");
    events.emplace_back(stop.stop_requested() ? "stopped" : job.body());
  };
  const auto on_error = [&](const Error& error) { events.push_back(error.text()); };
  const Consumer consumer(queue, {.prefetch = 3, .on_error = on_error}, handler);
  simulation.run_for(30s);
  CHECK(events == Texts{"before", "stopped", "after", "last"});
  CHECK(consumer.statistics().failed == 0);
}

TEST_CASE("unique: a message that its own handler has deleted is not taken for cancelled (S98)") {
  const std::string form = GENERATE("erase", "done", "done_async");
  CAPTURE(form);
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue queue = node.create_queue("q").value();
  REQUIRE(queue.send("job"));
  Error of_extension;
  const Consumer consumer(queue, {.on_error = [](const Error&) {}}, [&](const Delivery& job) {
    if (form == "erase") job.erase().value();
    if (form == "done") job.done("result").value();
    if (form == "done_async") queue.done_async(job, "result", {}, {});
    of_extension = job.extend(10s).error();
    return retry("a step after the delete failed");
  });
  simulation.run_for(30s);
  CHECK(of_extension == errc::message_not_found);
  CHECK(consumer.statistics().failed == 1);  // the outcome of a cancelled job is ignored
}

TEST_CASE("unique: a prefetched message that is known to be cancelled is not handled (S98)") {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue queue = node.create_queue("q", {.visibility_timeout = 10s}).value();
  REQUIRE(queue.send("first"));
  const MessageId second = queue.send("second").value().id;
  Texts handled;
  const Consumer consumer(queue, {.prefetch = 1}, [&](const Delivery& job) {
    handled.emplace_back(job.body());
    simulation.run_for(1s);
    if (queue.cancel_running(second)) simulation.run_for(6s);
  });
  simulation.run_for(30s);
  CHECK(queue.statistics().value().received == 2);
  CHECK(handled == Texts{"first"});
}

TEST_CASE("unique: cancel_running stops a handler on its own thread (S98)", "[ways][not_spread]") {
  Opened opened;
  const Queue queue = opened.create("q", {.visibility_timeout = stall_proof_lease});
  const MessageId id = queue.send("body").value().id;
  std::atomic<bool> has_begun = false;
  std::atomic<bool> was_stopped = false;
  const Consumer consumer(queue, [&](const Delivery&, const std::stop_token& stop) {
    has_begun = true;
    was_stopped = await_stop(stop);
  });
  REQUIRE(eventually([&] { return has_begun.load(); }));
  REQUIRE(queue.cancel_running(id));
  CHECK(eventually([&] { return was_stopped.load(); }));
}

}  // namespace
}  // namespace peerq::test::unique_jobs
