// What the shards of a node share: their statuses, the lock on the tables, and the disk budget.

#include <catch2/catch_test_macros.hpp>
#include <map>
#include <memory>
#include <random>
#include <utility>
#include <vector>

#include "harness/sim/bare_shards.hpp"
#include "node/scheduler/storage_monitor.hpp"
#include "node/scheduler/table_lock.hpp"
#include "node/shard/node_view.hpp"
#include "node/shard/shared_map.hpp"

namespace peerq::node {
namespace {

using namespace std::chrono_literals;
using test::BareShards;

TEST_CASE("a shared map agrees with std::map, and no change affects an earlier copy") {
  // More keys than buckets, so that some share one.
  constexpr std::uint64_t keys = 6'000;
  using Model = std::map<QueueId, int>;
  const auto content_of = [](const SharedMap<QueueId, int>& map) {
    Model content;
    for (QueueId key; key.value < keys; ++key.value) {
      if (map.contains(key)) content[key] = *map.find(key);
    }
    return content;
  };
  std::mt19937_64 random(1);
  SharedMap<QueueId, int> map;
  Model model;
  std::vector<std::pair<SharedMap<QueueId, int>, Model>> copies;
  for (int change = 0; change < 20'000; ++change) {
    if (change % 4'000 == 0) copies.emplace_back(map, model);
    const QueueId key(random() % keys);
    if (random() % 3 == 0) {
      map.erase(key);
      model.erase(key);
    } else {
      map.set(key, change);
      model[key] = change;
    }
  }
  for (const auto& [copy, expected] : copies) CHECK(content_of(copy) == expected);
  for (const auto& [key, value] : model) copies.back().first.erase(key);
  CHECK(content_of(map) == model);
}

TEST_CASE("a published status replaces only that shard's, and never changes afterwards") {
  StatusBoard board(2);
  CHECK(board.version() == 1);
  ShardStatus status;
  status.schedules = 1;
  board.publish(data_shard, status);
  const auto first = board.get(data_shard);
  status.schedules = 2;
  status.queues.set(QueueId(7), {});
  CHECK(board.get(data_shard) == first);
  board.publish(data_shard, status);
  CHECK(board.version() == 3);
  CHECK(first->schedules == 1);
  CHECK_FALSE(first->queues.contains(QueueId(7)));
  CHECK(board.all()[data_shard.value]->schedules == 2);
  CHECK(board.all()[catalog_shard.value]->schedules == 0);
}

TEST_CASE("a shard sees its own changes at once, and another shard's after publish and refresh") {
  BareShards shards;
  NodeView& own = shards.data.view;
  NodeView& other = shards.memory.view;
  const std::uint64_t version = shards.shared.board.version();
  own.publish();
  CHECK(shards.shared.board.version() == version);
  CHECK_FALSE(shards.shared.life.wants_steps);

  shards.data.replica.serves = false;
  own.edit().schedules = 3;
  CHECK_FALSE(own.serves(data_shard));
  CHECK(own[data_shard].schedules == 3);
  CHECK_FALSE(other.refresh());
  own.publish();
  CHECK(shards.shared.life.wants_steps);
  CHECK(other.serves(data_shard));
  CHECK(other.refresh());
  CHECK_FALSE(other.serves(data_shard));
  CHECK(other[data_shard].schedules == 3);
  CHECK_FALSE(other.refresh());
}

TEST_CASE("the progress of a Raft group is published when it changes, and wakes no shard") {
  BareShards shards;
  shards.data.group().matches[PeerId(2)] = LogIndex(9);
  shards.data.view.publish();
  CHECK_FALSE(shards.catalog.view.refresh());
  shards.data.replica.raft.has_news = true;
  shards.data.view.publish();
  CHECK_FALSE(shards.shared.life.wants_steps);
  CHECK(shards.catalog.view.refresh());
  CHECK(shards.catalog.view.raft(data_shard).match_of(PeerId(2)) == LogIndex(9));
  CHECK(shards.catalog.view.raft(data_shard).match_of(PeerId(4)) == LogIndex(0));
  CHECK(shards.catalog.view[memory_shard].raft == nullptr);
}

TEST_CASE("the active leader is that of the data shard, or of the catalog if the data shard has stopped") {
  BareShards shards;
  const NodeView& view = shards.memory.view;
  CHECK(view.active_leader() == PeerId(1));
  shards.catalog.replica.serves = false;
  shards.catalog.group().leader_id = PeerId(3);
  shards.settle();
  CHECK(view.active_leader() == PeerId(0));
  shards.data.replica.serves = false;
  shards.data.group().leader_id = PeerId(2);
  shards.settle();
  CHECK(view.active_leader() == PeerId(2));
  CHECK(view.can_lead());

  shards.data.runner.stop({errc::corrupt, "page 7"});
  shards.settle();
  CHECK(view.active_leader() == PeerId(3));
  CHECK(view[data_shard].stopped.detail == "page 7");
  CHECK_FALSE(view.can_lead());
  shards.catalog.runner.stop(errc::corrupt);
  shards.settle();
  CHECK(view.active_leader() == PeerId(0));
}

TEST_CASE("the data shard's status follows its queues and sessions") {
  BareShards shards(BareShards::Mode::single);
  const auto status = [&shards]() -> const ShardStatus& {
    shards.settle();
    return shards.catalog.view[data_shard];
  };
  const auto apply_session = [&shards](SessionRequest::Verb verb) {
    const auto request = std::make_shared<SessionRequest>();
    request->verb = verb;
    request->session = SessionId(5);
    request->idle_ms = 60'000;
    request->origin.principal = PrincipalId(3);
    shards.data.apply(request);
  };
  engine::QueueConfig config{.id = QueueId(7), .version = 1, .name = "q", .options = {}};
  shards.data.apply(make_command(engine::Configure{config, false}));
  apply_session(SessionRequest::Verb::open);
  SECTION("as the entries were applied") {}
  SECTION("as read from the state") {
    shards.data.view.edit().queues = {};
    shards.data.view.edit().sessions.set(SessionId(6), {});
    shards.data.view.load_queues(shards.data.runner.scans);
  }
  CHECK(status().queues.contains(config.id));
  CHECK_FALSE(status().sessions.contains(SessionId(6)));
  const SessionInfo* const session = status().sessions.find(SessionId(5));
  REQUIRE(session != nullptr);
  CHECK(session->principal == PrincipalId(3));
  CHECK(session->idle == 60s);

  config.version = 2;
  shards.data.apply(make_command(engine::Configure{config, true}));
  apply_session(SessionRequest::Verb::close);
  CHECK_FALSE(status().queues.contains(config.id));
  CHECK_FALSE(status().sessions.contains(SessionId(5)));
}

TEST_CASE("a shard that is queried sees the status that the caller saw, and its reply reaches the caller") {
  BareShards shards;
  std::vector<std::uint64_t> answers;
  shards.data.strand.post(Task([&] {
    shards.data.view.edit().schedules = 4;
    for (const ShardId shard : {memory_shard, data_shard}) {
      shards.data.runner.ask(
          shard, [](ShardRunner& asked) { return asked.view[data_shard].schedules + asked.replica.id.value; },
          [&answers](std::uint64_t answer) { answers.push_back(answer); });
    }
  }));
  shards.settle();
  CHECK(answers == std::vector<std::uint64_t>{4 + memory_shard.value, 4 + data_shard.value});
}

struct EnrolledTables {
  EnrolledTables() {
    for (const ShardId shard : {catalog_shard, data_shard, interval_shard}) lock.enroll(shard);
  }
  bool take_wake() { return life.wants_steps.exchange(false); }

  Lifecycle life;
  TableLock lock{life, shard_count};
};

TEST_CASE("shards get the table lock in the order in which they first asked") {
  EnrolledTables tables;
  TableLock& lock = tables.lock;
  CHECK(lock.try_lock(data_shard));
  lock.wait(interval_shard);
  CHECK_FALSE(lock.try_lock(catalog_shard));
  CHECK_FALSE(lock.try_lock(interval_shard));
  CHECK_FALSE(tables.take_wake());

  lock.unlock(false);
  CHECK(tables.take_wake());
  CHECK_FALSE(lock.try_lock(data_shard));
  CHECK_FALSE(lock.try_lock(catalog_shard));
  CHECK(lock.try_lock(interval_shard));
  lock.unlock(false);
  CHECK_FALSE(lock.try_lock(data_shard));
  CHECK(lock.try_lock(catalog_shard));
  lock.unlock(false);
  CHECK(lock.try_lock(data_shard));
  CHECK(tables.take_wake());
  lock.unlock(false);
  CHECK_FALSE(tables.take_wake());
  CHECK_FALSE(lock.must_refresh(data_shard));
}

TEST_CASE("after a write, the table lock is free only when every shard with tables has a new snapshot") {
  EnrolledTables tables;
  TableLock& lock = tables.lock;
  REQUIRE(lock.try_lock(data_shard));
  lock.unlock(true);
  CHECK(tables.take_wake());
  CHECK_FALSE(lock.must_refresh(memory_shard));
  for (const ShardId shard : {data_shard, catalog_shard, interval_shard}) {
    CHECK_FALSE(lock.try_lock(catalog_shard));
    CHECK_FALSE(tables.take_wake());
    CHECK(lock.must_refresh(shard));
    lock.refreshed(shard);
    CHECK_FALSE(lock.must_refresh(shard));
  }
  CHECK(tables.take_wake());
  CHECK(lock.try_lock(catalog_shard));
}

TEST_CASE("a shard that does not ask for the table lock in a step loses its position") {
  EnrolledTables tables;
  TableLock& lock = tables.lock;
  for (int step = 0; step < 2; ++step) {
    lock.wait(interval_shard);
    lock.end_step(interval_shard);
    CHECK_FALSE(lock.try_lock(data_shard));
    lock.end_step(data_shard);
  }
  CHECK_FALSE(tables.take_wake());
  lock.end_step(interval_shard);
  CHECK(tables.take_wake());
  CHECK_FALSE(lock.try_lock(interval_shard));
  CHECK(lock.try_lock(data_shard));
}

TEST_CASE("a record takes 1.5 times its size on disk, or whole pages if two do not fit into one page") {
  CHECK(LogWriter::room_of(1'000) == 1'650);
  CHECK(LogWriter::room_of(1'948) == 3'072);
  CHECK(LogWriter::room_of(1'949) == 4'096);
  CHECK(LogWriter::room_of(3'996) == 4'096);
  CHECK(LogWriter::room_of(3'997) == 8'192);
}

TEST_CASE("new data must fit beside the queued writes and twice the pending requests (S54)") {
  BareShards shards(BareShards::Mode::single);
  StorageMonitor& storage = shards.shared.storage;
  shards.enqueue_write(1'000, SteadyTime::never());
  shards.data.runner.intake.push(make_command(engine::Tick{}), 60);
  shards.interval.runner.intake.push(make_command(engine::Tick{}), 40);
  shards.memory.runner.intake.push(make_command(engine::Tick{}), 500);
  CHECK(storage.unwritten_bytes.value() == 100);
  CHECK(storage.waiting_bytes.value() == 600);
  shards.store->space.send_room = 1'650 + 1'650 + 2 * 100;
  storage.refresh();
  CHECK(storage.check_room(1'000) == errc::ok);
  CHECK(storage.shortages() == 0);
  CHECK(shards.shared.writer.due_at() == SteadyTime::never());

  CHECK(storage.check_room(1'001) == Error(errc::storage_full));
  CHECK(storage.shortages() == 1);
  CHECK(shards.shared.life.wants_steps);
  CHECK(shards.shared.writer.due_at() == LogWriter::at_once);
  CHECK(storage.check_room(0) == errc::ok);
  shards.store->limit = "ulimit -v";
  CHECK(storage.check_room(1'001).detail == "there is no room for more data: ulimit -v");
}

TEST_CASE("the storage monitor admits notes, leases, sessions and entries by the store's budget (S54)") {
  using node::Growth;
  BareShards shards(BareShards::Mode::single);
  StorageMonitor& storage = shards.shared.storage;
  shards.store->space = {
      .accepts_sends = false, .note_room = 500, .lease_room = 1'600, .is_log_exhausted = true};
  storage.refresh();
  CHECK(storage.check(Growth::notes, 500) == errc::ok);
  CHECK(storage.check(Growth::notes, 501) == errc::storage_full);
  CHECK(storage.check(Growth::leases, 1'600) == errc::ok);
  CHECK(storage.check(Growth::leases, 1'601) == errc::storage_full);
  CHECK(storage.check(Growth::sessions, 100) == errc::ok);
  CHECK(storage.check(Growth::sessions, 101) == errc::storage_full);
  CHECK(storage.check(Growth::entry, 0) == errc::ok);  // the next checkpoint trims the log
  shards.shared.tables.postponed = 1;
  CHECK(storage.check(Growth::entry, 0).detail == "the remaining space is kept for purging a queue");
  CHECK(storage.check(Growth::notes, 1) == errc::storage_full);
  CHECK(storage.check(Growth::sessions, 1) == errc::ok);
}

TEST_CASE("a full disk is reported once, and stays full while a checkpoint waits for space (S54)") {
  BareShards shards(BareShards::Mode::single);
  StorageMonitor& storage = shards.shared.storage;
  const testkit::RecordingObserver& observer = *shards.simulation.observer();
  shards.shared.tables.postponed = 1;
  storage.note_full();
  storage.note_full();
  CHECK(shards.shared.life.wants_steps);
  CHECK(storage.is_retrying());
  CHECK(storage.is_full_or_stalled(shards.now()));
  CHECK(storage.check_room(0) == errc::storage_full);
  CHECK(observer.times(NodeEvent::storage_full) == 1);
  CHECK(observer.times(NodeEvent::storage_freed) == 0);

  shards.shared.tables.postponed = 0;
  CHECK(storage.check_room(0) == errc::ok);
  storage.refresh();
  CHECK(storage.accepts_sends());
  CHECK(observer.times(NodeEvent::storage_freed) == 1);
}

TEST_CASE("a disk is stalled once a commit has taken five election timeouts") {
  BareShards shards(BareShards::Mode::single);
  const StorageMonitor& storage = shards.shared.storage;
  CHECK_FALSE(storage.is_full_or_stalled(shards.now() + 1h));
  shards.enqueue_write(10, LogWriter::at_once);
  REQUIRE(shards.shared.writer.start(shards.now()));
  CHECK_FALSE(storage.is_full_or_stalled(shards.now() + 1'499ms));
  CHECK(storage.is_full_or_stalled(shards.now() + 1'500ms));
}

}  // namespace
}  // namespace peerq::node
