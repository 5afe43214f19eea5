// The send option `unique_key` (S109), and the recipes of the guide when a job fails.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <string>
#include <vector>

#include "harness/sim/rig.hpp"
#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::test::unique_keys {
namespace {

using Texts = std::vector<std::string>;
constexpr auto keep_first = DeduplicationMode::keep_first;
constexpr auto keep_last = DeduplicationMode::keep_last;

SendOptions with_key(const std::string& key = "page") { return {.unique_key = key}; }

std::string joined_bodies(const Queue& queue) {
  std::string bodies;
  const ListPage page = queue.list().value();
  for (const MessageSummary& message : page.messages) bodies += message.body;
  return bodies;
}

TEST_CASE("S109 a unique key takes nothing from a subscriber of another mode", "[api][ways]") {
  Opened opened;
  const Topic topic = opened.node.declare_topic("edits").value();
  const Queue all = topic.subscribe("all").value();
  const Queue first = topic.subscribe("first", {.queue = {.deduplication_mode = keep_first}}).value();
  const Queue last = topic.subscribe("last", {.queue = {.deduplication_mode = keep_last}}).value();
  topic.publish("1", with_key()).value();
  topic.publish("2", {.subject = "edited", .unique_key = "page"}).value();
  topic.publish_each(std::vector<Message>{{"3", with_key()}, {"4", with_key()}}, {.atomic = true}).value();
  opened.node.transact(Transaction().publish(topic, "5", with_key())).value();
  CHECK(joined_bodies(all) == "12345");
  CHECK(joined_bodies(first) == "1");
  CHECK(joined_bodies(last) == "5");
  CHECK(all.duplicates().value() == 0);
  CHECK(last.duplicates().value() == 0);
  CHECK_FALSE(last.cancel_by_key("page").value().already_gone);
  opened.reopen();
  CHECK(opened.node.open_queue("first").value().duplicates().value() == 4);
}

TEST_CASE("S109 a queue without a unique mode refuses a key that is sent directly", "[api][ways]") {
  Opened opened;
  const Queue plain = opened.create("q");
  const std::vector<Message> batch{{"a"}, {"b", with_key()}};
  for (const Error& error :
       {plain.send("", with_key()).error(), plain.send_all(batch).error(),
        plain.send_each(batch).value().at(1).error(),
        opened.node.transact(Transaction().send(plain, "c").send(plain, "", with_key())).error(),
        plain.send_request("", {.message = with_key(), .timeout = 1h}).error(),
        plain.put_schedule("daily", {.specification = "@daily", .message = with_key()}).error()}) {
    CHECK(error == errc::invalid_argument);
    CHECK(error.detail.contains("`deduplication_mode` keep_first or keep_last"));
  }
  CHECK(joined_bodies(plain) == "a");
  CHECK(plain.schedules().value().empty());
  CHECK(plain.cancel_by_key("page").error() == errc::invalid_argument);

  // A handle cannot outlive the mode that it has seen.
  CHECK_FALSE(opened.node.update_queue("q", {.deduplication_mode = keep_first}));
}

TEST_CASE("S109 a waiting job shows its key, and can be cancelled by it", "[api][ways]") {
  Opened opened;
  const std::string group = GENERATE("", "group");
  const QueueOptions options{.deduplication_scope = DeduplicationScope::group,
                             .deduplication_mode = keep_first};
  const Queue queue = opened.create("q", options);
  const std::string key(limits::deduplication_id_size_max, 'k');
  const SendOptions job{.group_id = group, .unique_key = key};
  const Sent running = queue.send("running", job).value();
  CHECK(queue.unique_key_of(running.id).value() == key);
  CHECK(queue.send("same", {.group_id = group, .deduplication_id = key}).value().deduplicated);
  REQUIRE(queue.receive({.wait = wait_limit}).value().size() == 1);
  CHECK(queue.unique_key_of(running.id).value().empty());
  CHECK(queue.cancel_by_key(key, group).value().already_gone);
  const Sent waiting = queue.send("waiting", job).value();
  CHECK(queue.cancel_by_key(key, "other").value().already_gone);
  CHECK_FALSE(queue.cancel_by_key(key, group).value().already_gone);
  CHECK(queue.unique_key_of(waiting.id).error() == errc::message_not_found);
  CHECK(queue.statistics().value().cancelled == 1);

  CHECK(queue.send("", with_key(key + "k")).error() == errc::invalid_argument);
  CHECK(queue.send("", {.deduplication_id = "a", .unique_key = "b"}).error() == errc::invalid_argument);
  CHECK(queue.cancel_by_key(key + "k").error() == errc::invalid_argument);
  CHECK(queue.cancel_by_key("").error() == errc::invalid_argument);
}

TEST_CASE("S109 a subscriber with a window ignores keys, also for content ids", "[api][ways]") {
  Opened opened;
  const Topic topic = opened.node.declare_topic("edits").value();
  const Queue bodies = topic.subscribe("bodies", {.queue = {.content_based_deduplication = true}}).value();
  topic.publish("same", with_key("a")).value();
  topic.publish("same", with_key("b")).value();
  topic.publish("other", with_key("a")).value();
  CHECK(joined_bodies(bodies) == "sameother");
  CHECK(bodies.duplicates().value() == 1);
}

TEST_CASE("S109 a send with a held key does not wait for room", "[api]") {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const DeduplicationMode mode = GENERATE(keep_first, keep_last);
  const Queue queue =
      node.create_queue("q", {.max_messages = 1, .overflow = Overflow::block, .deduplication_mode = mode})
          .value();
  queue.send_all(std::vector<Message>{{"1", with_key()}, {"2", with_key()}}).value();
  queue.send("3", with_key()).value();
  node.transact(Transaction().send(queue, "4", with_key())).value();
  CHECK(joined_bodies(queue) == (mode == keep_first ? "1" : "4"));
}

TEST_CASE("S109 a deduplication id with two meanings is logged once, and its duplicates are counted",
          "[api]") {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Topic topic = node.declare_topic("edits").value();
  const Queue all = topic.subscribe("all").value();
  topic.publish("", {.deduplication_id = "alone"}).value();
  topic.subscribe("last", {.queue = {.deduplication_mode = keep_last}}).value();
  topic.publish("", with_key()).value();
  CHECK(simulation.observer()->lines(LogLevel::warning).empty());
  for (int edit = 0; edit < 5; ++edit) topic.publish("", {.deduplication_id = "page"}).value();
  CHECK(all.duplicates().value() == 4);
  const Texts warnings = simulation.observer()->lines(LogLevel::warning);
  REQUIRE(warnings.size() == 1);
  CHECK(warnings[0].contains("`unique_key` instead if \"all\""));
}

TEST_CASE("S109 keys and the count of duplicates work in a cluster", "[api]") {
  const QueuePlacement placement = GENERATE(QueuePlacement::shared, QueuePlacement::spread);
  CAPTURE(placement);
  SimRig rig({.full_stack = true, .spread = true});
  const Topic topic = rig.node(0).declare_topic("t", {.partitions = 3, .placement = placement}).value();
  const Queue queue = topic.subscribe("q", {.queue = {.deduplication_mode = keep_first}}).value();
  for (const char* key : {"a", "b", "c", "d"}) {
    CHECK(queue.send("", with_key(key)).error().code == errc::ok);
    CHECK(topic.publish("", with_key(key)).error().code == errc::ok);
    CHECK(rig.node(0).transact(Transaction().send(queue, "", with_key(key))).error().code == errc::ok);
    CHECK(queue.put_schedule(key, {.specification = "every 1h", .message = with_key(key)}).error().code ==
          errc::ok);
    CHECK(queue.cancel_by_key(key).error().code == errc::ok);
    queue.send("", {.deduplication_id = "id"}).value();
  }
  CHECK(queue.statistics().value().ready == 1);
  CHECK(queue.duplicates().value() == 11U);
}

TEST_CASE("S109 the first keys of a cluster are accepted during a failover", "[api]") {
  const std::uint64_t seed = GENERATE(1U, 2U, 3U);
  SimRig rig(SimRig::stopped, {.seed = seed, .full_stack = true});
  rig.start_all();
  rig.node(0).create_queue("q", {.deduplication_mode = keep_last}).value();
  rig.run_for(1s);
  const std::size_t leader = rig.await_leader();
  const Queue one = rig.queue_at((leader + 1) % 3, "q");
  const Queue other = rig.queue_at((leader + 2) % 3, "q");
  rig.kill(leader);
  Texts results;
  const auto note = [&results](const Result<Sent>& sent) { results.push_back(sent.error().text()); };
  one.send_async("", with_key(), note);
  other.send_async("", with_key(), note);
  rig.run_for(10s);
  CHECK(results == Texts(2, Error().text()));
}

Queue declare_serial_jobs(Node& node) {
  return node
      .declare_queue("jobs",
                     {.type = QueueType::fifo, .max_in_flight_per_group = 1, .deduplication_mode = keep_last})
      .value();
}

TEST_CASE("unique: in the guide's builds, the retry of a commit never runs after a newer commit", "[api]") {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue builds = declare_serial_jobs(node);
  const SendOptions branch{.group_id = "main", .unique_key = "main"};
  builds.send("1", branch).value();
  builds.receive().value().at(0).nack({.delay = 1s}).value();
  builds.send("2", branch).value();
  builds.send("3", branch).value();
  std::string built;
  const Consumer consumer(builds, {}, [&built](const Delivery& job) { built += job.body(); });
  simulation.run_for(5s);
  CHECK(built == "13");
}

TEST_CASE("unique: the guide's schedule has one failing job and one waiting, however often it runs",
          "[api]") {
  testkit::Simulation simulation;
  Node node = testkit::open_node(simulation).value();
  const Queue builds = declare_serial_jobs(node);
  builds
      .put_schedule("all", {.specification = "every 1s", .message = {.group_id = "all", .unique_key = "all"}})
      .value();
  for (int run = 0; run < 12; ++run) {
    simulation.run_for(1s);
    const auto jobs = builds.receive({.max_messages = 10}).value();
    for (const Delivery& job : jobs) job.nack({.delay = 1500ms}).value();
  }
  CHECK(builds.statistics().value().sent == 2);
  CHECK(builds.schedules().value().at(0).missed_runs == 10);
}

}  // namespace
}  // namespace peerq::test::unique_keys
