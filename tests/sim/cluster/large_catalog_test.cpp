// The work of a step does not depend on the size of the catalog, and calls are right while it is being read.
// `SimDisk::take_row_reads` gives the most stored rows that a process has read at one instant, apart from
// those of a snapshot that it sends. That peak has the same bound with 150 and with 1,500 queues, schedules,
// users, sessions and waiting receives.

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "api/calls.hpp"
#include "call/reply_queues.hpp"
#include "node/shard/shard_runner.hpp"
#include "peerq/node_access.hpp"
#include "peerq/peerq.hpp"
#include "peerq/queue_figures.hpp"
#include "sim/node_rig.hpp"

namespace peerq::test::large_catalog {
namespace {

/// One slice of each scan of all shards, which can fall on the same instant. A scanned row counts twice: for
/// the search of its key, and for its value.
constexpr std::uint64_t rows_per_step_max = 1'500;
/// A little more than a slice.
constexpr std::size_t small_count = 150;

std::string name_at(std::size_t i) { return fmt::format("n{:04}", i); }

detail::NodeService& service_in(const Node& node) {
  return static_cast<detail::NodeService&>(*detail::Access::state(node)->service());
}

/// Submits `make(0)` to `make(count - 1)` together, so that they share entries, and waits for their success.
template <class Make>
void submit_together(const Node& node, testkit::SimScheduler& scheduler, std::size_t count, Make make) {
  const auto succeeded = std::make_shared<std::size_t>(0);
  for (std::size_t i = 0; i < count; ++i) {
    const node::RequestPointer request = make(i);
    request->deadline = SteadyTime::never();
    request->on_done = [succeeded](node::Request& ended) { *succeeded += ended.error == errc::ok ? 1 : 0; };
    service_in(node).submit(request);
  }
  REQUIRE(scheduler.run_until([&] { return *succeeded == count; }, scheduler.now() + SimRig::patience));
}

void add_queues(const Node& node, testkit::SimScheduler& scheduler, std::size_t count,
                const QueueOptions& options = {}) {
  submit_together(node, scheduler, count, [&options](std::size_t i) {
    return node::make_command(engine::CreateQueue{name_at(i), options});
  });
}

/// Their ids count from 1.
void add_sessions(const Node& node, testkit::SimScheduler& scheduler, std::size_t count,
                  PrincipalId user = {}) {
  submit_together(node, scheduler, count, [user](std::size_t i) {
    auto request = std::make_shared<node::SessionRequest>();
    request->shard = data_shard;
    request->verb = node::SessionRequest::Verb::open;
    request->session = SessionId(i + 1);
    request->origin.principal = user;
    request->idle_ms = limits::session_idle_default.count();
    return request;
  });
}

port::Store& store_in(const Node& node) { return service_in(node).local_node().root()->store(); }

/// The queues that have a dead-letter queue, as the data shard knows them.
std::size_t count_sources(const Node& node) {
  const auto queues = store_in(node).queues(data_shard).queues_after({}, limits::queues_max);
  const auto is_source = [](const engine::Configure& queue) { return queue.config.dead_letter != QueueId(); };
  return static_cast<std::size_t>(std::ranges::count_if(queues, is_source));
}

/// Three peers with `count` queues, schedules, users and sessions, which peer 2 has missed. The queue "first"
/// has the schedules, and is the dead-letter queue of all others.
struct FilledCluster : SimRig {
  explicit FilledCluster(std::size_t count) : SimRig({.log_cache_bytes = 1024}) {
    create("first");
    REQUIRE(close(2));
    Node& filled = leading();
    add_queues(filled, scheduler(), count, {.dead_letter_queue = "first"});
    submit_together(filled, scheduler(), count, [](std::size_t i) {
      return node::make_command(engine::PutUser{name_at(i), true, true});
    });
    add_sessions(filled, scheduler(), count);
    const Queue timed = queue("first");
    for (std::size_t i = 0; i < count; ++i)
      REQUIRE(timed.put_schedule(name_at(i), {.specification = i % 50 == 0 ? "0 3 * * *" : "every 24h"}));
    run_for(200ms);
    close_all();
    for (std::size_t peer = 0; peer < 3; ++peer) disk(peer).take_row_reads();
  }

  /// Lets all scans end. Returns the most rows that a peer has read at once since the last call.
  std::uint64_t peak() {
    run_for(3s);
    std::uint64_t most = 0;
    for (std::size_t peer = 0; peer < 3; ++peer) most = std::max(most, disk(peer).take_row_reads().peak);
    return most;
  }
};

TEST_CASE("no step reads more rows with ten times the queues, schedules, users, sessions and waiters (S118)",
          "[heavy]") {
  const std::size_t count = GENERATE(std::size_t{small_count}, 10 * small_count);
  CAPTURE(count);
  std::size_t ended_receives = 0;
  FilledCluster rig(count);

  for (std::size_t peer = 0; peer < 2; ++peer) REQUIRE(rig.start(peer));
  CHECK(rig.peak() <= rows_per_step_max);

  REQUIRE(rig.start(2));
  CHECK(rig.peak() <= rows_per_step_max);
  REQUIRE(rig.times(2, NodeEvent::state_received) == 2);
  const auto statuses = rig.local_node(2).root()->board()->all();
  CHECK(statuses[catalog_shard.value]->catalog->permissions->users().size() == count);
  CHECK(statuses[data_shard.value]->sessions.size() == count);
  CHECK(rig.node(2).metrics().value().totals.queues == count + 1);

  rig.kill(rig.await_leader());
  CHECK(rig.peak() <= rows_per_step_max);

  Node& leader = rig.leading();
  UserHandle user = NodeAccess(leader).as({.id = 1});
  for (std::size_t i = 0; i < count; ++i) {
    for (const std::string& name : {name_at(i), name_at(0)}) {
      const Queue queue = user.open_queue(name).value();
      queue.receive_async({.wait = 20s}, [&ended_receives](const auto&) { ++ended_receives; });
    }
  }
  REQUIRE(leader.delete_queue(name_at(0)));
  REQUIRE(leader.remove_user(name_at(1)));
  CHECK(rig.peak() <= rows_per_step_max);
  CHECK(ended_receives == count + 1);

  REQUIRE(leader.remove_user(name_at(0)));
  CHECK(rig.peak() <= rows_per_step_max);
  CHECK(ended_receives == 2 * count);

  REQUIRE(leader.delete_queue("first", {.force = true}));
  CHECK(store_in(leader).queues(data_shard).schedule_count() == 0);
  CHECK(rig.peak() <= rows_per_step_max);
  CHECK(leader.open_queue("first").error() == errc::queue_not_found);
  CHECK(count_sources(leader) == 0);
}

TEST_CASE("a deletion in slices is finished by the next leader (S118)") {
  FilledCluster rig(2 * small_count);
  rig.start_all();
  rig.peak();
  const std::size_t former = rig.await_leader();
  port::Store& store = store_in(rig.node(former));
  const auto request =
      node::make_command(engine::DeleteQueue{"first", store.catalog().find("first")->id, true});
  request->deadline = SteadyTime::never();
  service_in(rig.node(former)).submit(request);

  SECTION("if it is repeated, while sources are left") {
    REQUIRE(rig.run_until([&] { return store.catalog().find(name_at(0))->dead_letter == QueueId(); }));
    REQUIRE(store.catalog().find(name_at(2 * small_count - 1))->dead_letter != QueueId());
    rig.kill(former);
    REQUIRE(rig.leading().delete_queue("first", {.force = true}));
  }
  SECTION("by itself, once only schedules are left") {
    port::QueueMachine& data = store.queues(data_shard);
    REQUIRE(rig.run_until([&] { return data.schedule_count() < 2 * small_count; }));
    REQUIRE(data.schedule_count() > 0);
    rig.kill(former);
  }
  rig.run_for(5s);
  CHECK(count_sources(rig.leading()) == 0);
  CHECK(store_in(rig.leading()).queues(data_shard).schedule_count() == 0);
  CHECK(store_in(rig.leading()).catalog().unconfirmed().empty());
}

TEST_CASE("spreading a queue reads the sessions in slices, and misses none (S118)") {
  const std::size_t count = GENERATE(std::size_t{small_count}, 10 * small_count);
  SimRig rig({.peers = 1, .full_stack = true, .spread = true});
  REQUIRE(rig.node(0).create_queue("q"));
  const QueueId id = store_in(rig.node(0)).catalog().find("q")->id;
  add_sessions(rig.node(0), rig.scheduler(), count);
  submit_together(rig.node(0), rig.scheduler(), count, [id](std::size_t i) {
    auto purge = node::make_command(engine::Purge{id});
    purge->shard = data_shard;
    purge->origin = {SessionId(i + 1), 3, {}};
    return purge;
  });
  rig.restart(0);
  REQUIRE(rig.leader());
  rig.disk(0).take_row_reads();
  REQUIRE(rig.node(0).spread_queue("q", {.shards = 1}));
  rig.run_for(5s);
  CHECK(rig.disk(0).take_row_reads().peak <= rows_per_step_max);
  const auto marks = store_in(rig.node(0)).catalog().find(id)->spreading.progress.marks;
  std::vector<engine::SessionMark> expected(count);
  for (std::size_t i = 0; i < count; ++i) expected[i] = {SessionId(i + 1), 3};
  CHECK((marks == expected));
}

TEST_CASE("spreading a queue does not read the other queues that have waiters (S118)") {
  const std::size_t count = GENERATE(std::size_t{small_count}, 20 * small_count);
  std::size_t received = 0;
  SimRig rig({.peers = 1, .full_stack = true, .spread = true});
  add_queues(rig.node(0), rig.scheduler(), count);
  rig.restart(0);
  REQUIRE(rig.leader());
  Node& node = rig.node(0);
  const auto count_messages = [&received](const Result<std::vector<Delivery>>& deliveries) {
    if (deliveries) received += deliveries->size();
  };
  for (std::size_t i = 0; i < count; ++i)
    node.open_queue(name_at(i)).value().receive_async({.wait = 20s}, count_messages);
  rig.run_for(1s);
  rig.disk(0).take_row_reads();

  REQUIRE(node.spread_queue(name_at(0), {.shards = 1}));
  rig.run_for(3s);
  CHECK(rig.disk(0).take_row_reads().peak <= rows_per_step_max);
  for (std::size_t i = 0; i < 2; ++i) REQUIRE(node.open_queue(name_at(i)).value().send("one"));
  rig.run_for(1s);
  CHECK(received == 2);
}

TEST_CASE("a spread queue with many schedules is deleted (S118)") {
  SimRig rig({.peers = 1, .full_stack = true, .spread = true});
  const Queue spread = rig.node(0).create_queue("s", {.placement = QueuePlacement::spread}).value();
  for (std::size_t i = 0; i <= limits::deletion_slice; ++i)
    REQUIRE(spread.put_schedule(name_at(i), {.specification = "every 24h"}));
  REQUIRE(rig.node(0).delete_queue("s"));
  CHECK(spread.send("one").error() == errc::queue_deleted);
}

/// A single node with many queues. Those that a test adds come later, by id and by name.
struct FilledNode : NodeRig {
  explicit FilledNode(std::size_t count = 2 * small_count) { add_queues(*node, scheduler(), count); }

  void reopen() {
    close();
    open_next_process();
  }
  void open_next_process() {
    node.reset();
    disk().take_row_reads();
    start();
  }
  QueueId id_of(std::string_view name) const {
    return detail::find_queue(*detail::Access::state(*node), name, 1s).value().id;
  }
};

TEST_CASE("a process that only sends does not read the other queues (S118)") {
  const std::size_t count = GENERATE(std::size_t{small_count}, 10 * small_count);
  FilledNode rig(count);
  rig.reopen();
  REQUIRE(rig.queue(name_at(count - 1)).send("one"));
  REQUIRE(rig.node->close());
  CHECK(rig.disk().take_row_reads().total <= rows_per_step_max);

  rig.open_next_process();
  rig.run_for(3s);
  CHECK(rig.disk().take_row_reads().peak <= rows_per_step_max);
  CHECK(service_in(*rig.node).local_node().root()->board()->get(data_shard)->queues.size() == count);
  rig.run_for(10s);
  CHECK(rig.disk().take_row_reads().total == 0);
}

TEST_CASE("the schedule of an opened queue goes on although no process lives to read all schedules (S118)") {
  FilledNode rig(small_count);
  const Queue first = rig.queue(name_at(0));
  for (std::size_t i = 0; i < 6 * small_count; ++i)
    REQUIRE(first.put_schedule(name_at(i), {.specification = "every 2400h"}));
  REQUIRE(rig.node->create_queue("timed").value().put_schedule("run", {.specification = "every 1m"}));
  const QueueId id = rig.id_of("timed");
  // The planned runs are used up, as after an outage, and the process ends before it has planned more.
  rig.disk().set_log_sync({10ms, 10ms});
  service_in(*rig.node).local_node().root()->visit(data_shard, [id](node::ShardRunner& shard) {
    const auto version = shard.replica.queues->schedule({id, "run"}).value().value().version;
    const engine::ExtendSchedule drop{
        .queue = id, .name = "run", .version = version, .runs_ms = {}, .replaces = true};
    shard.intake.push(node::make_command(drop), 64);
  });
  rig.scheduler().after(5ms, [&rig] { rig.kill(); });
  rig.run_for(2h + 30s);
  rig.disk().set_log_sync({50us, 50us});
  rig.open_next_process();
  port::Store& store = store_in(*rig.node);
  REQUIRE(store.queues(data_shard).schedule({id, "run"}).value().value().runs.empty());
  std::uint64_t ready = 0;
  for (int process = 0; process < 4; ++process) {
    // Each process lives for a few commits, but not for the scan, which a close would finish.
    rig.run_for(1ms);
    rig.kill();
    rig.open_next_process();
    ready = rig.queue("timed").statistics().value().ready;
  }
  CHECK(ready == 1);
}

TEST_CASE("every due run is sent although each process closes at once, and opens no queue (S118)") {
  FilledNode rig(1);
  const Queue queue = rig.queue(name_at(0));
  for (std::size_t i = 0; i < small_count; ++i)
    REQUIRE(queue.put_schedule(name_at(i), {.specification = "every 1m"}));
  REQUIRE(rig.node->close());
  for (int process = 0; process < 2; ++process) {
    rig.run_for(2h + 20s);  // more than the planned runs cover
    rig.open_next_process();
    REQUIRE(rig.node->close());
  }
  rig.open_next_process();
  CHECK(rig.queue(name_at(0)).statistics().value().ready == 2 * small_count);
}

TEST_CASE("a single node serves while it reads its sessions, and takes none of them for ended (S118)") {
  const std::size_t count = GENERATE(std::size_t{small_count}, 10 * small_count);
  FilledNode rig(1);
  const PrincipalId user(1);
  const SessionId last(count);
  REQUIRE(rig.node->add_user("user", {}));
  add_sessions(*rig.node, rig.scheduler(), count, user);
  const std::string reply_queue = node::reply_queue_name(last);
  const auto declare_as_user = [&](std::size_t) {
    auto create = node::make_command(engine::CreateQueue{reply_queue, {}});
    create->origin.principal = user;
    return create;
  };
  submit_together(*rig.node, rig.scheduler(), 1, declare_as_user);
  const QueueId id = store_in(*rig.node).catalog().find(reply_queue)->id;
  rig.reopen();
  submit_together(*rig.node, rig.scheduler(), 1, declare_as_user);
  rig.run_for(2s);
  CHECK(rig.disk().take_row_reads().peak <= rows_per_step_max);
  CHECK(store_in(*rig.node).catalog().find(id));
  CHECK(service_in(*rig.node).local_node().root()->board()->get(data_shard)->sessions.size() == count);
}

TEST_CASE("a single node deletes a queue of any kind with many schedules and sources (S118)") {
  const Durability durability = GENERATE(Durability::sync, Durability::interval, Durability::memory);
  FilledNode rig(0);
  const Queue queue = rig.node->create_queue("dead", {.durability = durability}).value();
  add_queues(*rig.node, rig.scheduler(), small_count,
             {.durability = durability, .dead_letter_queue = "dead"});
  for (std::size_t i = 0; i < small_count; ++i)
    REQUIRE(queue.put_schedule(name_at(i), {.specification = "every 24h"}));
  REQUIRE(rig.node->delete_queue("dead", {.force = true}));
  CHECK(queue.send("one").error() == errc::queue_deleted);
  for (const ShardId shard : {data_shard, interval_shard, memory_shard})
    CHECK(store_in(*rig.node).queues(shard).schedule_count() == 0);
  CHECK(store_in(*rig.node).catalog().find(name_at(small_count - 1))->dead_letter == QueueId());
}

TEST_CASE("dead letters reach a queue that the node has not read yet") {
  FilledNode rig;
  const std::vector<Durability> kinds{Durability::sync, Durability::interval, Durability::memory};
  for (std::size_t i = 0; i < kinds.size(); ++i) {
    CAPTURE(i);
    const std::string source = fmt::format("source{}", i);
    const std::string target = fmt::format("target{}", i);
    REQUIRE(rig.node->create_queue(target, {.durability = kinds[i]}));
    REQUIRE(rig.node->create_queue(source, {.durability = Durability::memory, .dead_letter_queue = target}));
    rig.reopen();
    const Queue queue = rig.queue(source);
    REQUIRE(queue.send("one"));
    REQUIRE(queue.reject(queue.receive().value().at(0).receipt()));
    rig.run_for(300ms);
    CHECK(rig.queue(target).statistics().value().ready == 1);
  }
}

TEST_CASE("a node that has not read all its queues yet answers as if it had") {
  FilledNode rig;
  REQUIRE(rig.node->create_queue("stored"));
  REQUIRE(rig.node->create_queue("volatile", {.durability = Durability::memory}));
  REQUIRE(rig.node->declare_topic("topic"));
  const QueueId stored = rig.id_of("stored");
  const QueueId in_memory = rig.id_of("volatile");
  rig.reopen();
  const SteadyTime opened_at = rig.now();

  SECTION("to a client that still has the handle of a memory queue") {
    submit_together(*rig.node, rig.scheduler(), 1, [in_memory](std::size_t) {
      auto query = node::make_query(node::ReadStats{});
      query->queue = in_memory;
      query->shard = memory_shard;
      return query;
    });
  }
  SECTION("about topics") { CHECK(rig.node->list_topics().value().size() == 1); }
  SECTION("about the figures of topics") {
    CHECK(read_topic_figures(NodeAccess(*rig.node), {}, 10).value().parts.size() == 1);
  }
  SECTION("about the figures of queues") {
    CHECK(rig.node->metrics().value().totals.queues == 2 * small_count + 2);
  }
  SECTION("on a full disk") {
    rig.disk().set_room(0);
    CHECK(rig.node->create_queue("stored"));
    CHECK(rig.node->create_queue("volatile", {.durability = Durability::memory}));
  }
  SECTION("about a deleted queue, in the views before and after the deletion") {
    const node::LocalNode& local = service_in(*rig.node).local_node();
    const auto before = local.catalog();
    REQUIRE(rig.node->delete_queue("stored"));
    CHECK(local.catalog()->has_deleted(stored));
    CHECK_FALSE(before->has_deleted(stored));
    REQUIRE(rig.node->close());
    CHECK_FALSE(before->has_deleted(in_memory));
  }
  CHECK(rig.now() < opened_at + 500ms);
}

TEST_CASE("a change that a crash has interrupted reaches its queue in a large catalog") {
  FilledNode rig;
  REQUIRE(rig.node->create_queue("stored"));
  const QueueId id = rig.id_of("stored");
  rig.run_for(1s);
  const auto pause = node::make_command(engine::PauseQueue{"stored", id, true});
  pause->deadline = SteadyTime::never();
  service_in(*rig.node).submit(pause);
  // The process dies while the catalog's entry is being synced, which keeps that entry.
  rig.disk().set_log_sync({10ms, 10ms});
  rig.scheduler().after(5ms, [&rig] { rig.kill(); });
  rig.run_for(100ms);
  rig.open_next_process();
  REQUIRE(store_in(*rig.node).catalog().find(id)->paused);
  REQUIRE_FALSE(store_in(*rig.node).queues(data_shard).config(id)->paused);

  SECTION("when the queue is opened") { rig.queue("stored"); }
  SECTION("by itself") { rig.run_for(2s); }
  rig.run_for(50ms);
  CHECK(store_in(*rig.node).queues(data_shard).config(id)->paused);
  CHECK(store_in(*rig.node).catalog().unconfirmed().empty());
}

}  // namespace
}  // namespace peerq::test::large_catalog
