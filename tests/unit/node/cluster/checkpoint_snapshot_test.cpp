// The components that write, send, replace and remove a shard's tables, without a node or other peers.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "call/snapshot_limits.hpp"
#include "harness/sim/bare_shards.hpp"
#include "node/cluster/snapshots/shard_repair.hpp"
#include "node/cluster/snapshots/snapshot_protocol.hpp"
#include "node/cluster/snapshots/snapshot_receiver.hpp"
#include "node/cluster/snapshots/snapshot_sender.hpp"
#include "node/loop/disk/checkpointer.hpp"
#include "node/loop/disk/table_collector.hpp"

namespace peerq::node {
namespace {

using namespace std::chrono_literals;
using TextList = std::vector<std::string>;

/// Each step of a shard with tables runs its checkpointer.
struct CheckpointedShards : test::BareShards {
  CheckpointedShards() {
    shared.writer.halt();  // the log has no entries that could be trimmed
    attach(catalog, of_catalog);
    attach(data, of_data);
    attach(interval, of_interval);
  }

  void attach(Shard& shard, Checkpointer& checkpointer) {
    shard.context.store = std::shared_ptr<port::Store>(store, store->inner.get());
    shard.poll = [this, &shard, &checkpointer, seen = LogIndex()]() mutable {
      const LogIndex saved = shard.replica.saved.index;
      if (std::exchange(seen, saved) != saved)
        checkpoints.push_back(shard.replica.name + " " + std::to_string(saved.value));
      checkpointer.refresh_tables();
      checkpointer.poll();
      shared.tables.end_step(shard.replica.id);
    };
  }
  /// Applies one more durable entry, with which the log reaches the size for a checkpoint.
  static void make_due(Shard& shard) {
    Replica& replica = shard.replica;
    replica.durable = next(replica.machine->applied());
    REQUIRE(replica.machine->pass(replica.durable, Term(1), false, {}).has_value());
    replica.unsaved.has_changed = true;
    replica.unsaved.log_bytes = std::size_t{64} << 20;
  }
  /// Runs the shard and those that it wakes, but no offloaded work.
  static void step(Shard& shard) {
    shard.strand.post(Task([] {}));
  }

  Checkpointer of_catalog{catalog.runner, nullptr};
  Checkpointer of_data{data.runner, nullptr};
  Checkpointer of_interval{interval.runner, nullptr};
  /// The shard and the last entry of each finished checkpoint, in order.
  TextList checkpoints;
};

TEST_CASE("two shards whose checkpoints are due take turns") {
  CheckpointedShards test;
  CheckpointedShards::make_due(test.catalog);
  CheckpointedShards::step(test.catalog);
  REQUIRE(test.shared.tables.checkpoint.load() == TableLock::Checkpoint::writing);
  CheckpointedShards::make_due(test.catalog);
  CheckpointedShards::make_due(test.data);
  CheckpointedShards::step(test.data);
  CHECK(test.of_data.is_waiting());
  test.settle();
  CHECK(test.checkpoints == TextList{"catalog 1", "data 1", "catalog 2"});
  CHECK_FALSE(test.of_data.is_waiting());
  CHECK(test.shared.tables.checkpoint.load() == TableLock::Checkpoint::none);
}

TEST_CASE("an interval shard that paused for the table lock resumes when another checkpoint begins") {
  CheckpointedShards test;
  REQUIRE(test.shared.tables.try_lock(catalog_shard));
  for (auto* shard : {&test.data, &test.interval}) {
    CheckpointedShards::make_due(*shard);
    CheckpointedShards::step(*shard);
  }
  CHECK(test.interval.replica.unsaved.holds_entries);

  test.shared.tables.unlock(false);
  test.shared.life.wants_steps = false;  // as if the interval shard had had its step before the data shard
  CheckpointedShards::step(test.data);
  CHECK(test.shared.tables.checkpoint.load() == TableLock::Checkpoint::writing);
  CHECK_FALSE(test.interval.replica.unsaved.holds_entries);
  CHECK(test.of_interval.is_waiting());
  test.settle();
  CHECK(test.checkpoints == TextList{"data 1", "interval 1"});
}

TEST_CASE("a checkpoint waits until the log is durable, and leaves the table lock to others meanwhile") {
  CheckpointedShards test;
  CheckpointedShards::make_due(test.catalog);
  CheckpointedShards::make_due(test.data);
  test.catalog.replica.durable = LogIndex();
  test.settle();
  CHECK(test.checkpoints == TextList{"data 1"});
  CHECK(test.of_catalog.is_waiting());
  test.catalog.replica.durable = LogIndex(1);
  test.settle();
  CHECK(test.checkpoints == TextList{"data 1", "catalog 1"});
}

/// Records the writes to staging tables and obsolete tables instead of making them.
struct RecordingStore final : port::Store {
  struct Staging final : port::StateReceiver {
    explicit Staging(RecordingStore& owner) : store(owner) {}
    Result<void> put(Bytes chunk) override { return store.write("put " + std::to_string(chunk.size())); }
    Result<port::SnapshotMeta> finish() override { return errc::not_supported; }
    RecordingStore& store;
  };

  explicit RecordingStore(port::Store& store) : inner(store) {}

  const port::Identity& identity() const noexcept override { return inner.identity(); }
  port::Log& log() noexcept override { return inner.log(); }
  port::CatalogMachine& catalog() noexcept override { return inner.catalog(); }
  port::QueueMachine& queues(ShardId shard) noexcept override { return inner.queues(shard); }
  port::StoreUsage usage() override { return inner.usage(); }
  Result<std::unique_ptr<port::StateReceiver>> receive(ShardId) override {
    return std::unique_ptr<port::StateReceiver>(std::make_unique<Staging>(*this));
  }
  Result<void> take_over(ShardId, const port::SnapshotMeta& snapshot) override {
    return write("install " + std::to_string(snapshot.index.value));
  }
  Result<std::optional<ShardId>> leftover() override { return obsolete; }
  Result<void> strip(ShardId shard) override { return write(shard == data_shard ? "strip data" : "strip"); }

  Result<void> write(std::string what) {
    writes.push_back(std::move(what));
    return failure == errc::ok ? Result<void>() : Result<void>(failure);
  }

  port::Store& inner;
  std::optional<ShardId> obsolete;
  /// The result of every write.
  Error failure;
  TextList writes;
};

struct RecordedTables : test::BareShards {
  RecordedTables() { catalog.context.store = data.context.store = disk; }

  /// Lets the running write end, and moves all shards to a new read snapshot.
  void finish_write() {
    settle();
    for (const ShardId shard : {catalog_shard, data_shard, interval_shard}) {
      if (shared.tables.must_refresh(shard)) shared.tables.refreshed(shard);
    }
  }
  /// The data shard's messages since the last call, each after the peer that it is for.
  TextList take_sent() {
    TextList out;
    for (const auto& [peer, messages] : std::exchange(data.context.outgoing, {})) {
      for (const auto& message : messages) out.push_back(std::to_string(peer.value) + ": " + name(message));
    }
    return out;
  }
  static std::string name(const port::PeerEnvelope& message) {
    if (const auto* wanted = std::get_if<port::SnapshotRequest>(&message.what))
      return (wanted->stream == port::new_stream ? "rebuild " : "want ") + std::to_string(wanted->chunk);
    if (const auto* chunk = std::get_if<port::SnapshotChunk>(&message.what))
      return chunk->chunk == snapshot_abandoned ? "abandoned " + std::to_string(chunk->stream) : "chunk";
    return "offer " + std::to_string(std::get<port::SnapshotOffer>(message.what).bytes);
  }

  const std::shared_ptr<RecordingStore> disk = std::make_shared<RecordingStore>(*store);
};

TEST_CASE("obsolete tables are removed one slice at a time, and a waiting shard goes in between") {
  RecordedTables test;
  TableCollector collector(test.catalog.runner.services);
  collector.poll();
  test.finish_write();
  CHECK(test.disk->writes.empty());

  test.disk->obsolete = data_shard;
  collector.poll();
  CHECK_FALSE(test.shared.tables.try_lock(data_shard));
  collector.poll();
  test.finish_write();
  collector.poll();
  test.finish_write();
  CHECK(test.disk->writes == TextList{"strip data"});
  REQUIRE(test.shared.tables.try_lock(data_shard));
  test.shared.tables.unlock(false);
  collector.poll();
  test.finish_write();
  CHECK(test.disk->writes == TextList{"strip data", "strip data"});
}

TEST_CASE("removing obsolete tables is retried after 500 ms on a full disk, and not after other errors") {
  RecordedTables test;
  TableCollector collector(test.catalog.runner.services);
  const auto writes_after = [&](std::chrono::nanoseconds pause) {
    test.advance(pause);
    collector.poll();
    test.finish_write();
    return test.disk->writes.size();
  };
  test.disk->obsolete = data_shard;
  test.disk->failure = errc::storage_full;
  CHECK(writes_after(0ms) == 1);
  CHECK(collector.next_deadline() == test.now() + 500ms);
  test.disk->failure = Error(errc::corrupt, "bad page");
  CHECK(writes_after(499ms) == 1);
  CHECK(writes_after(1ms) == 2);
  CHECK(writes_after(1h) == 2);
  CHECK(collector.next_deadline() == SteadyTime::never());
  CHECK(test.logged(LogLevel::warning) == TextList{"cannot remove obsolete tables: corrupt: bad page"});
}

TEST_CASE("snapshots are sent at 64 MiB a second, and an idle time earns only 10 ms") {
  SnapshotRate shared;
  const SteadyTime start = SteadyTime() + 10s;
  constexpr std::size_t mebibyte = std::size_t{1} << 20;  // takes 15'625 us
  CHECK_FALSE(shared.pace(start, mebibyte).has_value());
  CHECK(shared.pace(start, mebibyte) == start + 5'625us);
  CHECK(shared.pace(start + 5'624us, 1) == start + 5'625us);
  CHECK_FALSE(shared.pace(start + 5'625us, mebibyte).has_value());
  CHECK(shared.pace(start + 5'625us, 1) == start + 21'250us);
}

TEST_CASE("a follower keeps its turn to be rebuilt for five seconds after its last request") {
  SnapshotLimits shared;
  const SteadyTime zero;
  CHECK(shared.take_rebuild_turn(zero, PeerId(2)));
  CHECK(shared.take_rebuild_turn(zero + 4s, PeerId(2)));
  CHECK_FALSE(shared.take_rebuild_turn(zero + (9s - 1ns), PeerId(3)));
  CHECK(shared.take_rebuild_turn(zero + 9s, PeerId(3)));
  CHECK_FALSE(shared.take_rebuild_turn(zero + 9s, PeerId(2)));
}

/// Peer 1 leads the data shard, whose checkpoint has 1000 bytes and reaches entry 5.
struct SendingLeader : RecordedTables {
  SendingLeader() {
    store->space.state_bytes = 1000;
    data.replica.saved.index = LogIndex(5);
    data.runner.ticker.wants_tick = false;
  }
  TextList poll_after(std::chrono::nanoseconds pause) {
    advance(pause);
    sender.poll();
    return take_sent();
  }

  RaftState& raft = data.replica.raft;
  ClusterMembers members{data.context, data.view, shared.contacts};
  SnapshotSender sender{data.runner, members, shared.snapshot_limits};
};

TEST_CASE("a snapshot is offered every 100 ms to a reachable follower, until it has the entries") {
  SendingLeader test;
  test.raft.behind = {PeerId(2), PeerId(3)};
  test.shared.contacts.note_heard(PeerId(2), test.now());
  CHECK(test.poll_after(0ms) == TextList{"2: offer 1000"});
  CHECK(test.raft.behind == std::set{PeerId(3)});
  CHECK(test.raft.peers.receiving == std::map<PeerId, std::uint64_t>{{PeerId(2), 1000}});
  CHECK(test.poll_after(99ms).empty());
  CHECK(test.poll_after(1ms) == TextList{"2: offer 1000"});
  test.data.group().matches[PeerId(2)] = LogIndex(5);
  CHECK(test.poll_after(100ms).empty());
  CHECK(test.raft.peers.receiving.empty());
}

TEST_CASE("a follower that asks for a chunk of an unknown snapshot is told that it was abandoned") {
  SendingLeader test;
  test.sender.on_wanted(PeerId(2), {.stream = 7, .chunk = 3});
  CHECK(test.take_sent() == TextList{"2: abandoned 7"});
  CHECK(test.raft.behind.empty());
}

TEST_CASE("a rebuild gets only a snapshot beyond all that the follower may have acknowledged") {
  SendingLeader test;
  std::uint64_t promised = 4;
  bool is_served = false;
  SECTION("the checkpoint is beyond it") { is_served = true; }
  SECTION("the follower names the checkpoint's entry") { promised = 5; }
  SECTION("the leader knows that it had that entry") { test.data.group().matches[PeerId(2)] = LogIndex(5); }
  test.sender.on_wanted(PeerId(2), {port::new_stream, promised});
  test.sender.on_wanted(PeerId(3), {port::new_stream, 0});  // it is not this peer's turn
  CHECK(test.raft.behind == (is_served ? std::set{PeerId(2)} : std::set<PeerId>()));
  CHECK(test.data.runner.ticker.wants_tick == !is_served);
}

/// Peer 2 leads the data shard.
struct ReceivingFollower : RecordedTables {
  ReceivingFollower() {
    data.group().leader_id = PeerId(2);
    snapshot.index = LogIndex(5);
  }
  TextList offer(std::uint64_t from = 2, std::uint64_t term = 1) {
    receiver.on_offer(PeerId(from), {.stream = 7, .term = Term(term), .meta = snapshot});
    return take_sent();
  }
  void deliver(std::uint64_t number, std::string_view bytes) {
    port::SnapshotChunk chunk{7, number, SharedBytes::copy(as_bytes(bytes))};
    receiver.on_chunk(PeerId(2), chunk);
  }
  static TextList wants(int first, int last) {
    TextList out;
    for (int chunk = first; chunk <= last; ++chunk) out.push_back("2: want " + std::to_string(chunk));
    return out;
  }

  port::SnapshotMeta snapshot;
  SnapshotReceiver receiver{data.runner};
  ShardRepair repair{data.runner, receiver, [](const NodeResources&, ShardId, ShardParts& parts) {
                       auto group = std::make_unique<test::FakeGroup>();
                       group->last_index = LogIndex(5);
                       parts.group = group.get();
                       parts.replicator = std::move(group);
                       return Result<void>();
                     }};
};

TEST_CASE("a follower accepts only its leader's offer, and only of entries that it lacks") {
  ReceivingFollower test;
  CHECK(test.offer(3, 1).empty());
  CHECK(test.offer(2, 2).empty());
  test.data.replica.committed = LogIndex(5);
  CHECK(test.offer().empty());
  CHECK_FALSE(test.receiver.is_receiving());
  test.data.replica.committed = LogIndex(4);
  CHECK(test.offer() == ReceivingFollower::wants(0, 7));
  CHECK(test.receiver.is_receiving());
}

TEST_CASE("a follower stores chunks in order, and asks again from the first one that was lost") {
  ReceivingFollower test;
  test.offer();
  test.deliver(0, "a");
  test.deliver(1, "bb");
  test.deliver(3, "dddd");
  test.receiver.poll();
  test.finish_write();
  CHECK(test.disk->writes == TextList{"put 1", "put 2"});
  CHECK(test.take_sent() == ReceivingFollower::wants(8, 9));
  CHECK(test.offer() == ReceivingFollower::wants(2, 9));
}

TEST_CASE("a follower without space for a snapshot drops it, and starts again after a second") {
  ReceivingFollower test;
  test.disk->failure = errc::storage_full;
  test.offer();
  test.deliver(0, "a");
  test.receiver.poll();
  test.finish_write();
  CHECK_FALSE(test.receiver.is_receiving());
  CHECK(test.data.replica.raft.repair.lacks_space_until == test.now() + 3s);
  test.advance(999ms);
  CHECK(test.offer().empty());
  test.advance(1ms);
  CHECK(test.offer() == ReceivingFollower::wants(0, 7));
}

TEST_CASE("a corrupt shard asks for a rebuild only after its quarantine, at most every 500 ms") {
  ReceivingFollower test;
  const auto report_after = [&test](std::chrono::nanoseconds pause) {
    test.advance(pause);
    port::PeerEnvelope report{data_shard, port::StatusReport{}};
    test.repair.on_message(PeerId(3), report);
    return test.take_sent();
  };
  test.data.group().last_index = LogIndex(4);
  test.data.replica.stopped = errc::corrupt;
  CHECK(report_after(0ms).empty());
  test.data.replica.raft.repair.is_quarantined = true;
  CHECK(report_after(0ms) == TextList{"3: rebuild 4"});
  CHECK(report_after(499ms).empty());
  test.data.replica.raft.repair.lost_through = LogIndex(9);
  CHECK(report_after(1ms) == TextList{"3: rebuild 9"});
}

TEST_CASE("a snapshot replaces a corrupt shard only once the log names it, and is tried only once") {
  ReceivingFollower test;
  Replica& replica = test.data.replica;
  replica.stopped = errc::corrupt;
  replica.raft.repair.is_quarantined = true;
  replica.raft.installing = test.snapshot;
  CHECK_FALSE(test.repair.poll());
  CHECK(test.disk->writes.empty());
  replica.raft.is_install_logged = true;

  SECTION("it succeeds") {
    CHECK(test.repair.poll());
    CHECK_FALSE(replica.is_stopped());
    CHECK(replica.saved == test.snapshot);
    CHECK(replica.durable == LogIndex(5));
    CHECK(test.simulation.observer()->times(NodeEvent::shard_rebuilt) == 1);
  }
  SECTION("it fails") {
    test.disk->failure = Error(errc::corrupt, "bad page");
    CHECK_FALSE(test.repair.poll());
    CHECK(replica.is_stopped());
    CHECK(test.logged(LogLevel::error) ==
          TextList{"data shard: the rebuild failed: corrupt: bad page; replace this peer"});
  }
  CHECK(replica.repair_phase() == RepairPhase::none);
  test.finish_write();
  CHECK_FALSE(test.repair.poll());
  CHECK(test.disk->writes == TextList{"install 5"});
}

}  // namespace
}  // namespace peerq::node
