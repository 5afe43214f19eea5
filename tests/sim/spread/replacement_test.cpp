// The replicas of a peer that is being replaced, and the replacement of replicas that have failed.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators_range.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <chrono>
#include <cstddef>
#include <iterator>
#include <map>
#include <string>
#include <variant>

#include "api/node_state.hpp"
#include "harness/sim/one_peer.hpp"
#include "integration/spread/spread.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

namespace {

using namespace std::chrono_literals;

/// Three peers with three shards, of which a follower of the root is about to be replaced.
struct Replacement {
  Replacement() {
    for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
    leader = cluster.leader().value();
    replaced = (leader + 1) % 3;
    for (const char* name : {"a", "b", "c"})
      REQUIRE(cluster.node(leader).create_queue(name, {.placement = QueuePlacement::spread}));
    cluster.scheduler().run_for(10s);
  }

  ClusterStatus status() { return cluster.node(leader).cluster_status().value(); }

  testkit::SimCluster cluster{{.peers = 4, .founders = 3, .full_stack = true, .spread = true}};
  std::size_t leader = 0;
  std::size_t replaced = 0;
};

/// Three peers with one shard, which holds ten messages.
struct FailingReplicas {
  FailingReplicas() {
    for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
    Node& first = cluster.node(cluster.leader().value());
    send_all(first.create_queue("jobs", spread_over(1)).value(), one_per_group(10));
    cluster.scheduler().run_for(10s);
    leader = shard().leader - 1;
    follower = (leader + 1) % 3;
  }

  ShardSummary shard() { return cluster.node(leader).cluster_status().value().shards.at(0); }
  Queue queue_at(std::size_t peer) { return cluster.node(peer).open_queue("jobs").value(); }
  node::RunningReplica replica_on(std::size_t peer) {
    return service_of(cluster, peer)->local_node().replicas().at(0);
  }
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

  testkit::SimCluster cluster{{.peers = 3, .founders = 3, .full_stack = true, .spread = true}};
  std::size_t leader = 0;
  std::size_t follower = 0;
};

}  // namespace

TEST_CASE(
    "shards keep their number of replicas while a peer is awaited at the address of the old one (S84)") {
  Replacement test;
  test.cluster.lose(test.replaced);
  const std::string address = testkit::SimCluster::address(test.replaced);
  REQUIRE(test.cluster.node(test.leader).replace_peer(test.replaced + 1, address));
  test.cluster.scheduler().run_for(30s);
  const ClusterStatus status = test.status();
  for (const ShardSummary& shard : status.shards) CHECK(shard.replicas.size() == 3);
}

TEST_CASE(
    "a replaced peer's replicas move to its successor, whenever it joins in the planner's round (S84)") {
  const int delay_ms = GENERATE(range(0, 2'000, 200));
  CAPTURE(delay_ms);
  Replacement test;
  test.cluster.lose(test.replaced);
  REQUIRE(test.cluster.node(test.leader).replace_peer(test.replaced + 1, testkit::SimCluster::address(3)));
  test.cluster.scheduler().run_for(Milliseconds(delay_ms));
  REQUIRE(test.cluster.start(3));
  REQUIRE(test.cluster.admit(3));
  for (int i = 0; i < 3'000 && !test.status().is_settled(); ++i) test.cluster.scheduler().run_for(10ms);

  const ClusterStatus status = test.status();
  for (const ShardSummary& shard : status.shards) {
    CHECK(shard.replicas.size() == 3);
    CHECK(std::ranges::count(shard.replicas, 4U, &ReplicaSummary::peer) == 1);
  }
  for (const std::string& line : test.cluster.observer(test.leader).lines(LogLevel::info))
    CHECK_THAT(line, !Catch::Matchers::ContainsSubstring("removing its replica"));
}

TEST_CASE("the steps of a replica's move follow each other without waiting for heartbeats (R38)") {
  Replacement test;
  using Times = std::map<LogIndex, SteadyTime>;
  std::map<ShardId, Times> changes;
  test.cluster.overhear([&](std::size_t, const port::PeerEnvelope& envelope) {
    const auto* message = std::get_if<port::PeerMessage>(&envelope.what);
    const auto* append = message != nullptr ? std::get_if<port::AppendEntries>(&message->body) : nullptr;
    if (append == nullptr || !engine::is_spread(envelope.shard)) return;
    for (const port::LogRecord& record : append->records) {
      if (record.type == port::EntryType::change && record.index > LogIndex(1))
        changes[envelope.shard].emplace(record.index, test.cluster.scheduler().now());
    }
  });
  REQUIRE(test.cluster.node(test.leader).replace_peer(test.replaced + 1, testkit::SimCluster::address(3)));
  REQUIRE(test.cluster.start(3));
  REQUIRE(test.cluster.admit(3));
  test.cluster.scheduler().run_for(30s);
  test.cluster.overhear({});

  REQUIRE(changes.size() == 3);
  for (const auto& [shard, times] : changes) {
    CAPTURE(shard.value);
    REQUIRE(times.size() == 3);  // addition, promotion, removal
    CHECK(times.rbegin()->second - std::next(times.begin())->second < 25ms);
  }
}

TEST_CASE("a replica whose log cannot be synced is replaced") {
  FailingReplicas test;
  const port::ReplicaName failed = test.replica_on(test.follower).name;
  test.cluster.replica_disk(test.follower, failed)->fail_next_sync();
  REQUIRE(test.queue_at(test.leader).send("last"));
  test.cluster.scheduler().run_for(1min);
  CHECK(test.id_on(test.follower) != failed.replica);
  test.check_whole();
  CHECK(drain_bodies(test.queue_at(test.follower)).size() == 11);
}

TEST_CASE("a shard's failed replica on one peer is replaced at most three times, until a restart") {
  FailingReplicas test;
  for (int failures = 1; failures <= 4; ++failures) {
    CAPTURE(failures);
    const ReplicaId failed = test.id_on(test.follower);
    test.stop(test.follower);
    test.cluster.scheduler().run_for(1min);
    CHECK((test.id_on(test.follower) != failed) == (failures <= 3));
  }
  test.cluster.kill(test.follower);
  REQUIRE(test.cluster.start(test.follower));
  test.cluster.scheduler().run_for(10s);
  test.check_whole();
}

TEST_CASE("a replica that can be rebuilt or needs an upgrade is not replaced") {
  FailingReplicas test;
  const ReplicaId stopped = test.id_on(test.follower);
  test.stop(test.follower, GENERATE(errc::corrupt, errc::version_mismatch));
  test.cluster.scheduler().run_for(1min);
  CHECK(test.id_on(test.follower) == stopped);
}

TEST_CASE("failed replicas that a majority needs are kept, and count as down for a drain") {
  FailingReplicas test;
  const ReplicaId kept = test.id_on(test.follower);
  test.stop(test.follower);
  test.stop((test.follower + 1) % 3);
  test.cluster.scheduler().run_for(1min);
  CHECK_FALSE(test.shard().is_moving());
  CHECK(test.cluster.node(test.leader).drain_peer(test.leader + 1).error() == errc::no_quorum);

  test.cluster.kill(test.follower);
  REQUIRE(test.cluster.start(test.follower));
  test.cluster.scheduler().run_for(1min);
  CHECK(test.id_on(test.follower) == kept);
  test.check_whole();
  CHECK(drain_bodies(test.queue_at(test.leader)).size() == 10);
}

TEST_CASE("a replica counts as down for a drain until it is rebuilt") {
  FailingReplicas test;
  Node& admin = test.cluster.node(test.leader);
  const std::size_t healthy = (test.follower + 1) % 3;
  test.cluster.set_links({.damages = 1});  // no snapshot arrives intact
  test.stop(test.follower, errc::corrupt);
  test.cluster.scheduler().run_for(20s);
  REQUIRE(test.cluster.observer(test.follower).times(NodeEvent::shard_rebuilt) == 0);
  const Error refused = admin.drain_peer(healthy + 1).error();
  CHECK(refused == errc::no_quorum);
  CHECK_THAT(refused.detail, Catch::Matchers::ContainsSubstring("1 of its 3 replicas"));

  test.cluster.set_links({});
  test.cluster.scheduler().run_for(1min);
  test.check_whole();
  CHECK(admin.drain_peer(healthy + 1));
}

TEST_CASE("a replica whose rebuild fails is replaced") {
  FailingReplicas test;
  auto& scheduler = test.cluster.scheduler();
  const port::ReplicaName failed = test.replica_on(test.follower).name;
  const auto disk = [&] { return test.cluster.replica_disk(test.follower, failed); };
  const auto generation = [&] { return disk()->log().state(data_shard).value().snapshot.generation; };
  const auto before = generation();
  // Corrupts the received snapshot during the sync of the log record that names it.
  bool is_damaged = false;
  const auto damage_snapshot = [&] {
    if (!is_damaged && disk() != nullptr && generation() != before)
      is_damaged = disk()->damage_tables(data_shard).has_value();
  };
  disk()->set_log_sync({50ms, 50ms});
  for (auto delay = 0ms; delay < 30s; delay += 20ms) scheduler.at(scheduler.now() + delay, damage_snapshot);
  test.stop(test.follower, errc::corrupt);
  scheduler.run_for(90s);

  REQUIRE(is_damaged);
  const auto errors = test.cluster.observer(test.follower).lines(LogLevel::error);
  const auto is_failure = [](const std::string& line) {
    return line.find("the rebuild failed") != std::string::npos;
  };
  CHECK(std::ranges::count_if(errors, is_failure) == 1);
  CHECK(test.id_on(test.follower) != failed.replica);
  test.check_whole();
  CHECK(drain_bodies(test.queue_at(test.follower)).size() == 10);
}

}  // namespace peerq::test
