// The dashboard's order, history and banner, with given figures and times; and retrying one dead letter.

#include <catch2/catch_test_macros.hpp>
#include <future>

#include "api/calls.hpp"
#include "api/monitoring/monitor.hpp"
#include "http/dashboard/health.hpp"
#include "http/dashboard/overview.hpp"
#include "interfaces/http/support/served_node.hpp"
#include "peerq/dead_letter.hpp"
#include "support/eventually.hpp"

namespace peerq::test::dashboard_overview {
namespace {

using http::dashboard::History;
using http::dashboard::Instant;
using http::dashboard::problems_of;
using http::dashboard::Sample;
using http::dashboard::Timeline;

struct Recorder {
  void record(std::vector<QueueFigures> queues, Instant::duration after = History::slot_length) {
    now += after;
    last = std::make_unique<Sample>(std::move(queues), last.get(), now);
    history.record(*last);
  }

  Instant now = Instant(24h);
  std::unique_ptr<Sample> last;
  History history;
};

TEST_CASE("dashboard history: it keeps one hour, and adds up the traffic of a slot") {
  Recorder recorder;
  recorder.record({{.name = "gone", .ready = 1}});
  for (std::uint64_t i = 1; i <= History::slot_count; ++i)
    recorder.record({{.name = "orders", .ready = i, .added = 30 * i}});
  recorder.record({{.name = "orders", .ready = 7, .added = 30 * History::slot_count + 4}}, 2s);

  CHECK(recorder.history.kept_queues() == 1);
  for (const Timeline& timeline : {recorder.history.totals(), recorder.history.of_queue("orders")}) {
    REQUIRE(timeline.entries.size() == History::slot_count);
    CHECK(timeline.entries.front().at == recorder.now - 1h + 13s);
    CHECK(timeline.entries.front().point.ready == 1);
    CHECK(timeline.entries.back().point.ready == 7);
    CHECK(timeline.entries.back().point.traffic.added == 34);
    CHECK(timeline.entries.back().seconds == 17);
  }
  recorder.record({}, 2h);
  CHECK(recorder.history.totals().entries.size() == 1);
  CHECK(recorder.history.kept_queues() == 0);
}

TEST_CASE("dashboard history: it keeps the busiest queues, and the totals of all") {
  std::vector<QueueFigures> queues(2 * History::queues_max, {.ready = 1});
  for (std::size_t i = 0; i < queues.size(); ++i) {
    queues[i].name = std::to_string(10'000 + i);
    queues[i].ready += i < History::queues_max ? 1 : 0;
  }
  Recorder recorder;
  recorder.record(queues);
  queues.back().ready = 101;
  recorder.record(queues);

  CHECK(recorder.history.kept_queues() == History::queues_max);
  CHECK(recorder.history.totals().entries.back().point.ready == 3 * History::queues_max + 100);
  const Timeline grown = recorder.history.of_queue(queues.back().name);
  REQUIRE(grown.entries.size() == 1);
  CHECK(grown.entries[0].point.ready == 101);
  CHECK(grown.is_partial);
  CHECK(recorder.history.of_queue(queues[History::queues_max].name).entries.empty());
}

TEST_CASE("dashboard history: a recreated queue and a returning part cause no traffic") {
  Recorder recorder;
  recorder.record({{.name = "a", .added = 900}, {.name = "b", .added = 10, .is_incomplete = true}});
  recorder.record({{.name = "a", .added = 0}, {.name = "b", .added = 500}});
  CHECK(recorder.history.totals().entries.back().point.traffic.added == 0);
}

TEST_CASE("dashboard: unavailable queues rank first, then those that need attention, then the deepest") {
  const ServedNode served;
  const NodeAccess node(served.node);
  const UserIdentity owner;
  const Sample sample({{.name = "a-empty", .dead_letter_queue = "e-failed"},
                       {.name = "b-busy", .in_flight = 9'000},
                       {.name = "c-fresh", .ready = 5'000, .oldest_age = 59s},
                       {.name = "d-parked", .parked_groups = 1},
                       {.name = "e-failed", .ready = 2},
                       {.name = "f-backlog", .ready = 3, .oldest_age = 60s},
                       {.name = "g-lost", .is_incomplete = true}},
                      nullptr, Instant());
  auto overview = http::dashboard::overview_of(sample, {node, owner}, {}).value();
  std::string initials;
  for (auto& row : overview["queues"]) initials += row["name"].get<std::string>().front();
  CHECK(initials == "gfedcba");
  CHECK(overview["totals"]["ready"] == "5003");
  CHECK(overview["totals"]["most"]["oldest_age"] == "f-backlog");
}

TEST_CASE("dashboard: a queue without a source holds dead letters until the last has left") {
  ServedNode served;
  const NodeAccess node(served.node);
  const Queue orders = served.node.create_queue("orders", {.dead_letter_queue = "failed"}).value();
  const Queue failed = served.node.open_queue("failed").value();
  failed.send("ordinary").value();
  const MessageId id = orders.send("one").value().id;
  orders.reject(orders.receive().value()).value();
  std::unique_ptr<Sample> last;
  const auto holds_dead_letters = [&](Instant::duration budget) {
    last = std::make_unique<Sample>(read_queue_figures(node).value(), last.get(), Instant());
    find_dead_letters(*last, node, budget);
    return last->find("failed")->holds_dead_letters;
  };
  CHECK(holds_dead_letters(0s));
  served.node.delete_queue("orders").value();
  CHECK(holds_dead_letters(0s));

  // After a restart, only the messages show it.
  last.reset();
  CHECK_FALSE(holds_dead_letters(0s));
  CHECK(holds_dead_letters(wait_limit));

  SECTION("an ordinary message remains") {
    failed.cancel(id).value();
    CHECK_FALSE(holds_dead_letters(wait_limit));
  }
  SECTION("it is empty") {
    failed.purge().value();
    CHECK_FALSE(holds_dead_letters(0s));
  }
}

TEST_CASE("dashboard: an ordinary queue is inspected again only after a change, and once in an interval") {
  using http::dashboard::inspection_interval;
  Recorder recorder;
  std::vector<QueueFigures> queues{{.name = "busy", .ready = 1},
                                   {.name = "empty", .dead_letter_queue = "failed"},
                                   {.name = "failed", .ready = 1},
                                   {.name = "idle", .ready = 1},
                                   {.name = "lost", .ready = 1, .is_incomplete = true}};
  const auto inspected_after = [&](Instant::duration pause) {
    ++queues[0].added;
    recorder.record(queues, pause);
    std::string names;
    for (http::dashboard::SampledQueue* queue : queues_to_inspect(*recorder.last)) {
      names += queue->figures.name + " ";
      queue->inspected_at = recorder.now;
      queue->has_changed = false;
    }
    return names;
  };
  CHECK(inspected_after(1s) == "busy idle ");
  CHECK(inspected_after(inspection_interval - 1s).empty());
  queues.push_back({.name = "new", .delayed = 1});
  CHECK(inspected_after(1s) == "new busy ");
}

TEST_CASE("dashboard: a sample reads the limits of a bounded number of queues, and the next continues") {
  using http::dashboard::capacity_reads_max;
  ServedNode served;
  const NodeAccess node(served.node);
  for (std::size_t i = 0; i <= capacity_reads_max; ++i)
    served.node.create_queue("q" + std::to_string(i), {.max_messages = 1}).value().send("one").value();
  Recorder recorder;
  const UserIdentity owner;
  for (const std::size_t expected : {capacity_reads_max, capacity_reads_max + 1}) {
    recorder.record(read_queue_figures(node).value());
    read_capacities(*recorder.last, node, wait_limit);
    auto overview = http::dashboard::overview_of(*recorder.last, {node, owner}, {}).value();
    CHECK(overview["totals"]["full"]["count"] == expected);
    CHECK(overview["totals"]["full"]["names"].size() == 3);
  }
}

TEST_CASE("dashboard banner: it names peers, shards and the disk, severe problems first") {
  constexpr std::uint64_t mib = 1'024 * 1'024;
  const Readiness ready{.alive = true, .ready = true};
  ClusterStatus cluster{.peers = {{.id = 1, .reachable = true}, {.id = 2, .address = "b", .reachable = true}},
                        .shards = {{.id = 4, .leader = 1, .replicas = {{.peer = 1}, {.peer = 2}}}}};
  DiskMetrics disk{.used_bytes = 90 * mib, .free_bytes = 1'000 * mib, .send_room_bytes = 10 * mib};
  CHECK(problems_of(cluster, disk, ready, true).at(0).text.starts_with("the cluster survives no loss"));
  cluster.tolerated_failures = 1;
  CHECK(problems_of(cluster, disk, ready, true).empty());

  cluster.tolerated_failures = 0;
  cluster.peers[0].is_disk_slow = true;
  cluster.peers[1].reachable = false;
  cluster.shards[0].leader = 0;
  disk.send_room_bytes = 9 * mib;
  const auto problems = problems_of(cluster, disk, ready, true);
  REQUIRE(problems.size() == 4);
  CHECK(problems[0].text == "peer 2 (b) is unreachable");
  CHECK(problems[1].text.starts_with("1 of 1 shards has no leader"));
  CHECK(problems[2].text.starts_with("peer 1 "));
  CHECK_FALSE(problems[2].is_severe);
  CHECK(problems[3].text == "this server has room for only 9 MiB more of messages");
  CHECK(problems_of(cluster, disk, ready, false)[0].text == "peer 2 is unreachable");
}

TEST_CASE("dashboard: a shard that does not answer leaves only its own queue incomplete") {
  ServedNode served;
  served.node.create_queue("plain").value().send("one").value();
  served.node.create_queue("wide", {.partitions = 1, .placement = QueuePlacement::spread})
      .value()
      .send("one")
      .value();
  const auto& state = detail::Access::state(served.node);
  const ShardId shard = detail::find_queue(*state, "wide", wait_limit).value().shards.at(0);
  const auto runner = state->monitor()->local_node().find(shard).runner;
  REQUIRE(runner != nullptr);

  // The visitor occupies the shard until `release` is destroyed. It may run on the thread that posts it.
  std::future<void> posting;
  std::promise<void> entered;
  const std::future<void> has_entered = entered.get_future();
  std::promise<void> release;
  auto visitor = [begun = std::move(entered), released = release.get_future()](node::ShardRunner&) mutable {
    begun.set_value();
    released.wait();
  };
  posting = std::async(std::launch::async, [runner, block = std::move(visitor)]() mutable {
    runner->visit(data_shard, std::move(block));
  });
  has_entered.wait();

  const auto figures = read_queue_figures(NodeAccess(served.node)).value();
  REQUIRE(figures.size() == 2);
  CHECK(figures[0].ready == 1);
  CHECK_FALSE(figures[0].is_incomplete);
  CHECK(figures[1].is_incomplete);
}

TEST_CASE("a retried dead letter keeps its content, and passes delay and deduplication") {
  ServedNode served;
  const Queue orders = served.node
                           .create_queue("orders", {.type = QueueType::fifo,
                                                    .delay = 1h,
                                                    .dead_letter_queue = "failed",
                                                    .content_based_deduplication = true})
                           .value();
  const Queue failed = served.node.open_queue("failed").value();
  const SendOptions options{.delay = 0ms,
                            .attributes = {{"color", "red"}},
                            .reply_to = "answers",
                            .correlation_id = "17",
                            .group_id = "g"};
  MessageId id = orders.send("one", options).value().id;
  CHECK(retry_dead_letter(orders, id).error() == errc::invalid_argument);
  for (int round = 0; round < 2; ++round) {
    orders.reject(orders.receive().value()).value();
    id = retry_dead_letter(failed, id).value().id;
    const MessageSummary message = orders.get(id).value();
    CHECK(message.status == MessageStatus::ready);
    CHECK(message.body == "one");
    CHECK(message.attributes == options.attributes);
    CHECK(message.reply_to == "answers");
    CHECK(message.correlation_id == "17");
    CHECK(message.group_id == "g");
    CHECK(failed.statistics().value().ready == 0);
  }
}

TEST_CASE("a dead letter that cannot be retried stays where it is") {
  ServedNode served;
  const Queue orders =
      served.node.create_queue("orders", {.max_messages = 1, .dead_letter_queue = "failed"}).value();
  const Queue failed = served.node.open_queue("failed").value();
  const MessageId id = orders.send("one").value().id;
  orders.reject(orders.receive().value()).value();
  orders.send("two").value();
  CHECK(retry_dead_letter(failed, id).error() == errc::queue_full);
  CHECK(retry_dead_letter(failed, id, "missing").error() == errc::queue_not_found);
  CHECK(retry_dead_letter(failed, id, "failed").error() == errc::invalid_argument);
  orders.purge().value();
  const auto leased = failed.receive({.visibility_timeout = 1h}).value();
  CHECK(retry_dead_letter(failed, id).error() == errc::lease_held);
  CHECK(orders.statistics().value().ready == 0);

  failed.release(leased).value();
  CHECK(is_dead_letter(failed, id).value());
  failed.redrive().value();
  REQUIRE(orders.receive({.wait = wait_limit}).value().size() == 1);
  CHECK_FALSE(is_dead_letter(orders, id).value());
}

}  // namespace
}  // namespace peerq::test::dashboard_overview
