// The replicas of a peer that is being replaced, and the replacement of replicas that have failed.
#include <algorithm>
#include <catch2/generators/catch_generators_range.hpp>
#include <cstddef>
#include <iterator>
#include <map>

#include "sim/scenario.hpp"

namespace peerq::test {

namespace {

/// Three peers with three shards, of which a follower of the root is about to be replaced.
struct Replacement : SimRig {
  Replacement() : SimRig({.peers = 4, .founders = 3, .full_stack = true, .spread = true}) {
    for (const char* name : {"a", "b", "c"}) create(name, {.placement = QueuePlacement::spread});
    run_for(10s);
  }

  void replace_follower_at(std::size_t peer) { REQUIRE(leading().replace_peer(follower + 1, address(peer))); }
};

/// Three peers with one shard, which holds ten messages.
struct FailingReplicas : SimRig {
  FailingReplicas() : SimRig({.full_stack = true, .spread = true}) {
    send_all(create("jobs", spread_over(1)), one_per_group(10));
    run_for(10s);
    head = shard_leader(0);
    failing = (head + 1) % 3;
  }

  ShardSummary shard() { return status_at(head).shards.at(0); }
  node::RunningReplica replica_on(std::size_t peer) { return local_node(peer).replicas().at(0); }
  ReplicaId id_on(std::size_t peer) { return replica_on(peer).name.replica; }
  void stop(std::size_t peer, errc why = errc::node_failed) {
    replica_on(peer).runner->stop_shard(data_shard, Error(why, "by a test"));
  }
  void check_whole() {
    const ShardSummary summary = shard();
    CHECK(summary.replicas.size() == 3);
    for (const ReplicaSummary& replica : summary.replicas)
      CHECK((!replica.is_lost && replica.reachable == true && replica.problem == PeerProblem::none));
  }

  /// The leader of the shard, and one of its followers.
  std::size_t head = 0;
  std::size_t failing = 0;
};

}  // namespace

TEST_CASE(
    "shards keep their number of replicas while a peer is awaited at the address of the old one (S84)") {
  Replacement rig;
  rig.lose(rig.follower);
  rig.replace_follower_at(rig.follower);
  rig.run_for(30s);
  for (const ShardSummary& shard : rig.status().shards) CHECK(shard.replicas.size() == 3);
}

TEST_CASE(
    "a replaced peer's replicas move to its successor, whenever it joins in the planner's round (S84)") {
  const int delay_ms = GENERATE(range(0, 2'000, 200));
  CAPTURE(delay_ms);
  Replacement rig;
  rig.lose(rig.follower);
  rig.replace_follower_at(3);
  rig.run_for(Milliseconds(delay_ms));
  rig.join(3);
  REQUIRE(rig.poll_until([&] { return rig.status().is_settled(); }, 10ms));

  for (const ShardSummary& shard : rig.status().shards) {
    CHECK(shard.replicas.size() == 3);
    CHECK(std::ranges::count(shard.replicas, 4U, &ReplicaSummary::peer) == 1);
  }
  CHECK(rig.lines_containing(rig.first, LogLevel::info, "removing its replica") == 0);
}

TEST_CASE("the steps of a replica's move follow each other without waiting for heartbeats (R38)") {
  Replacement rig;
  using Times = std::map<LogIndex, SteadyTime>;
  std::map<ShardId, Times> changes;
  rig.overhear([&](std::size_t, const port::PeerEnvelope& envelope) {
    const auto* append = raft_message<port::AppendEntries>(envelope);
    if (append == nullptr || !engine::is_spread(envelope.shard)) return;
    for (const port::LogRecord& record : append->records) {
      if (record.type == port::EntryType::change && record.index > LogIndex(1))
        changes[envelope.shard].emplace(record.index, rig.now());
    }
  });
  rig.replace_follower_at(3);
  rig.join(3);
  rig.run_for(30s);
  rig.overhear({});

  REQUIRE(changes.size() == 3);
  for (const auto& [shard, times] : changes) {
    CAPTURE(shard.value);
    REQUIRE(times.size() == 3);  // addition, promotion, removal
    CHECK(times.rbegin()->second - std::next(times.begin())->second < 25ms);
  }
}

TEST_CASE("a replica whose log cannot be synced is replaced") {
  FailingReplicas rig;
  const port::ReplicaName failed = rig.replica_on(rig.failing).name;
  rig.replica_disk(rig.failing, failed)->fail_next_sync();
  REQUIRE(rig.queue_at(rig.head, "jobs").send("last"));
  rig.run_for(1min);
  CHECK(rig.id_on(rig.failing) != failed.replica);
  rig.check_whole();
  CHECK(drain_bodies(rig.queue_at(rig.failing, "jobs")).size() == 11);
}

TEST_CASE("a shard's failed replica on one peer is replaced at most three times, until a restart") {
  FailingReplicas rig;
  for (int failures = 1; failures <= 4; ++failures) {
    CAPTURE(failures);
    const ReplicaId failed = rig.id_on(rig.failing);
    rig.stop(rig.failing);
    rig.run_for(1min);
    CHECK((rig.id_on(rig.failing) != failed) == (failures <= 3));
  }
  rig.kill_and_restart(rig.failing);
  rig.run_for(10s);
  rig.check_whole();
}

TEST_CASE("a replica that can be rebuilt or needs an upgrade is not replaced") {
  FailingReplicas rig;
  const ReplicaId stopped = rig.id_on(rig.failing);
  rig.stop(rig.failing, GENERATE(errc::corrupt, errc::version_mismatch));
  rig.run_for(1min);
  CHECK(rig.id_on(rig.failing) == stopped);
}

TEST_CASE("failed replicas that a majority needs are kept, and count as down for a drain") {
  FailingReplicas rig;
  const ReplicaId kept = rig.id_on(rig.failing);
  rig.stop(rig.failing);
  rig.stop((rig.failing + 1) % 3);
  rig.run_for(1min);
  CHECK_FALSE(rig.shard().is_moving());
  CHECK(rig.node(rig.head).drain_peer(rig.head + 1).error() == errc::no_quorum);

  rig.kill_and_restart(rig.failing);
  rig.run_for(1min);
  CHECK(rig.id_on(rig.failing) == kept);
  rig.check_whole();
  CHECK(drain_bodies(rig.queue_at(rig.head, "jobs")).size() == 10);
}

TEST_CASE("a replica counts as down for a drain until it is rebuilt") {
  FailingReplicas rig;
  Node& admin = rig.node(rig.head);
  const std::size_t healthy = (rig.failing + 1) % 3;
  rig.set_links({.damages = 1});  // no snapshot arrives intact
  rig.stop(rig.failing, errc::corrupt);
  rig.run_for(20s);
  REQUIRE(rig.times(rig.failing, NodeEvent::shard_rebuilt) == 0);
  check_error(admin.drain_peer(healthy + 1).error(), errc::no_quorum, "1 of its 3 replicas");

  rig.set_links({});
  rig.run_for(1min);
  rig.check_whole();
  CHECK(admin.drain_peer(healthy + 1));
}

TEST_CASE("a replica whose rebuild fails is replaced") {
  FailingReplicas rig;
  const port::ReplicaName failed = rig.replica_on(rig.failing).name;
  const auto disk = [&] { return rig.replica_disk(rig.failing, failed); };
  const auto generation = [&] { return disk()->log().state(data_shard).value().snapshot.generation; };
  const auto before = generation();
  // Corrupts the received snapshot during the sync of the log record that names it.
  bool is_damaged = false;
  const auto damage_snapshot = [&] {
    if (!is_damaged && disk() != nullptr && generation() != before)
      is_damaged = disk()->damage_tables(data_shard).has_value();
  };
  disk()->set_log_sync({50ms, 50ms});
  for (auto delay = 0ms; delay < 30s; delay += 20ms) rig.after(delay, damage_snapshot);
  rig.stop(rig.failing, errc::corrupt);
  rig.run_for(90s);

  REQUIRE(is_damaged);
  CHECK(rig.lines_containing(rig.failing, LogLevel::error, "the rebuild failed") == 1);
  CHECK(rig.id_on(rig.failing) != failed.replica);
  rig.check_whole();
  CHECK(drain_bodies(rig.queue_at(rig.failing, "jobs")).size() == 10);
}

}  // namespace peerq::test
