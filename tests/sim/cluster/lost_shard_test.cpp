// A peer loses a shard that all peers replicate, in virtual time. The others continue without it, and it
// rebuilds the shard from them.
#include <algorithm>
#include <array>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <string>
#include <utility>
#include <vector>

#include "api/node_state.hpp"
#include "harness/sim/one_peer.hpp"
#include "peerq/testkit/cluster.hpp"
#include "peerq/testkit/node.hpp"
#include "testkit/machine_of.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using testkit::SimCluster;

namespace {

/// Simulates a read that detects corruption in the shard.
void lose(SimCluster& cluster, std::size_t peer, ShardId shard) {
  test::root_of(cluster, peer)->stop_shard(shard, Error(errc::corrupt, "by a test"));
  cluster.scheduler().run_for(10ms);
  CHECK(cluster.observer(peer).times(NodeEvent::shard_stopped) == 1);
}

/// Invalidates new snapshot requests, so that corrupt shards are not rebuilt.
void leave_damaged(SimCluster& cluster) {
  cluster.set_links({.alter = [](std::size_t, port::PeerEnvelope& word) {
    auto* const wanted = std::get_if<port::SnapshotRequest>(&word.what);
    if (wanted != nullptr && wanted->stream == port::new_stream) wanted->stream = 1;
  }});
}

PeerStage stage_of(SimCluster& cluster, std::size_t asked, std::size_t peer) {
  const ClusterStatus status = cluster.node(asked).cluster_status().value();
  const auto found = std::find_if(status.peers.begin(), status.peers.end(),
                                  [peer](const PeerStatus& one) { return one.id == peer + 1; });
  REQUIRE(found != status.peers.end());
  return found->stage;
}

std::pair<LogIndex, StateDigest> state_of(const SimCluster& cluster, std::size_t peer, ShardId shard) {
  const port::StateMachine& machine = testkit::machine_of(*cluster.store(peer), shard);
  return {machine.applied(), machine.digest()};
}

/// Runs until all peers have the same applied index and digest for both shards.
void become_alike(SimCluster& cluster) {
  const auto are_alike = [&] {
    for (const ShardId shard : {catalog_shard, data_shard}) {
      for (std::size_t i = 1; i < cluster.size(); ++i) {
        if (state_of(cluster, i, shard) != state_of(cluster, 0, shard)) return false;
      }
    }
    return true;
  };
  REQUIRE(cluster.scheduler().run_until(are_alike, cluster.scheduler().now() + 60s));
}

void await_rebuilt(SimCluster& cluster, std::size_t peer, std::size_t shards = 1) {
  const auto is_rebuilt = [&] { return cluster.observer(peer).times(NodeEvent::shard_rebuilt) == shards; };
  REQUIRE(cluster.scheduler().run_until(is_rebuilt, cluster.scheduler().now() + 30s));
}

/// Closes the peer and corrupts its tables, or a log record other than the last, for the next start to find.
void close_and_damage(SimCluster& cluster, std::size_t peer, const std::vector<ShardId>& shards,
                      bool in_log) {
  std::vector<LogIndex> ends;
  for (const ShardId shard : shards) ends.push_back(cluster.progress(peer, shard).last);
  REQUIRE(cluster.close(peer));
  testkit::SimDisk& disk = cluster.disk(peer);
  for (std::size_t i = 0; i < shards.size(); ++i) {
    if (in_log) REQUIRE(disk.damage_record(shards[i], LogIndex(ends[i].value - 1)));
    if (!in_log) REQUIRE(disk.damage_tables(shards[i]));
  }
}

/// Three peers with a queue and some messages.
struct DamagedCluster {
  explicit DamagedCluster(std::size_t peers = 3) : cluster({.peers = peers}) {
    for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
    leader = cluster.leader().value();
    const Queue queue = cluster.node(leader).create_queue("orders").value();
    for (int i = 0; i < 20; ++i) REQUIRE(queue.send(std::to_string(i)));
    cluster.scheduler().run_for(1s);
  }

  SimCluster cluster;
  std::size_t leader = 0;
};

}  // namespace

TEST_CASE("a corrupt shard is rebuilt from the other peers, and its peer can lead again (S55)") {
  const ShardId lost = GENERATE(catalog_shard, data_shard);
  const std::size_t steps = GENERATE(0U, 1U);  // the leader or a follower
  DamagedCluster stage;
  SimCluster& cluster = stage.cluster;
  const std::size_t damaged = (stage.leader + steps) % 3;
  lose(cluster, damaged, lost);
  await_rebuilt(cluster, damaged);

  const std::size_t leader = cluster.leader().value();
  CHECK(leader != damaged);
  REQUIRE(cluster.node(leader).open_queue("orders").value().send("after"));
  become_alike(cluster);
  cluster.scheduler().run_for(1s);
  CHECK(stage_of(cluster, leader, damaged) == PeerStage::member);
  REQUIRE(cluster.node(leader).transfer_leadership(damaged + 1));
  REQUIRE(cluster.leader() == damaged);
  CHECK(cluster.node(damaged).open_queue("orders").value().statistics().value().ready == 21);
  CHECK(cluster.observer(damaged).times(NodeEvent::shard_stopped) == 1);
}

TEST_CASE("a peer that finds corrupt shards at startup rebuilds them from the others (S55)") {
  const auto lost =
      GENERATE(std::vector{catalog_shard}, std::vector{data_shard}, std::vector{catalog_shard, data_shard});
  const bool in_log = GENERATE(false, true);
  DamagedCluster stage;
  SimCluster& cluster = stage.cluster;
  const std::size_t damaged = (stage.leader + 1) % 3;
  close_and_damage(cluster, damaged, lost, in_log);
  REQUIRE(cluster.start(damaged));
  CHECK(cluster.observer(damaged).times(NodeEvent::shard_stopped) == lost.size());
  const std::size_t leader = cluster.leader().value();
  REQUIRE(cluster.node(leader).open_queue("orders").value().send("meanwhile"));

  await_rebuilt(cluster, damaged, lost.size());
  become_alike(cluster);
  cluster.scheduler().run_for(1s);
  REQUIRE(cluster.node(leader).transfer_leadership(damaged + 1));
  REQUIRE(cluster.leader() == damaged);
  CHECK(cluster.node(damaged).open_queue("orders").value().statistics().value().ready == 21);
}

TEST_CASE("the only peer of a cluster fails to open a corrupt shard and does not truncate its log (S55)") {
  const ShardId lost = GENERATE(catalog_shard, data_shard);
  const bool in_log = GENERATE(false, true);
  SimCluster cluster({.peers = 1});
  REQUIRE(cluster.start(0));
  REQUIRE(cluster.leader());
  const Queue queue = cluster.node(0).create_queue("orders").value();
  for (int i = 0; i < 3; ++i) REQUIRE(queue.send("x"));
  close_and_damage(cluster, 0, {lost}, in_log);
  const LogIndex last = cluster.disk(0).log().state(lost).value().last;
  for (int i = 0; i < 2; ++i) {
    const auto opened = cluster.start(0);
    REQUIRE_FALSE(opened);
    CHECK(opened.error() == errc::corrupt);
  }
  CHECK(cluster.disk(0).log().state(lost).value().last == last);
}

TEST_CASE("a standalone node fails to open with corrupt tables") {
  testkit::Simulation simulation;
  {
    Node node = testkit::open_node(simulation).value();
    REQUIRE(node.create_queue("orders"));
    REQUIRE(node.close());
  }
  simulation.boot();
  REQUIRE(simulation.disk().damage_tables(data_shard));
  CHECK(testkit::open_node(simulation).error() == errc::corrupt);
}

TEST_CASE("a peer with a corrupt shard does not vote until the shard is rebuilt") {
  DamagedCluster stage;
  SimCluster& cluster = stage.cluster;
  const std::size_t damaged = (stage.leader + 1) % 3;
  lose(cluster, damaged, data_shard);
  cluster.kill(stage.leader);
  CHECK_FALSE(cluster.leader(20s));  // the third peer is up to date, but needs a second vote
  REQUIRE(cluster.start(stage.leader));
  REQUIRE(cluster.leader(20s));
  await_rebuilt(cluster, damaged);
  become_alike(cluster);
  cluster.kill(cluster.leader().value());
  CHECK(cluster.leader(20s));
}

TEST_CASE("a voter cannot be removed if the quorum needs it while another peer has a corrupt shard") {
  const ShardId lost = GENERATE(catalog_shard, data_shard);
  DamagedCluster stage;
  SimCluster& cluster = stage.cluster;
  const std::size_t damaged = (stage.leader + 1) % 3;
  const std::size_t healthy = (stage.leader + 2) % 3;
  leave_damaged(cluster);
  lose(cluster, damaged, lost);
  cluster.scheduler().run_for(1s);
  Node& node = cluster.node(stage.leader);
  const auto refused = node.remove_peer(healthy + 1);
  REQUIRE_FALSE(refused);
  CHECK(refused.error() == errc::no_quorum);
  CHECK(refused.error().detail.find("2 voters, of which 1") != std::string::npos);

  SECTION("the healthy peer can be removed after the rebuild") {
    cluster.set_links({});
    await_rebuilt(cluster, damaged);
    cluster.scheduler().run_for(1s);
    CHECK(node.remove_peer(healthy + 1));
  }
  SECTION("the peer with the corrupt shard can be removed at any time") {
    CHECK(node.remove_peer(damaged + 1));
  }
  cluster.scheduler().run_for(3s);
  CHECK(cluster.node(cluster.leader().value()).open_queue("orders").value().send("after"));
}

TEST_CASE("several peers with corrupt shards are rebuilt one at a time") {
  DamagedCluster stage(5);
  SimCluster& cluster = stage.cluster;
  const std::array damaged{(stage.leader + 1) % 5, (stage.leader + 2) % 5};
  for (const std::size_t peer : damaged) lose(cluster, peer, data_shard);
  const auto rebuilt = [&] {
    return cluster.observer(damaged[0]).times(NodeEvent::shard_rebuilt) +
           cluster.observer(damaged[1]).times(NodeEvent::shard_rebuilt);
  };
  auto& scheduler = cluster.scheduler();
  REQUIRE(scheduler.run_until([&] { return rebuilt() == 1; }, scheduler.now() + 30s));
  scheduler.run_for(3s);
  CHECK(rebuilt() == 1);
  REQUIRE(scheduler.run_until([&] { return rebuilt() == 2; }, scheduler.now() + 30s));
  become_alike(cluster);
}

TEST_CASE("a peer that loses power during a rebuild restarts and converges") {
  const auto moment = GENERATE(600ms, 1'050ms, 1'100ms, 1'150ms, 1'250ms, 2'000ms);
  DamagedCluster stage;
  SimCluster& cluster = stage.cluster;
  const std::size_t damaged = (stage.leader + 1) % 3;
  lose(cluster, damaged, data_shard);
  cluster.scheduler().run_for(moment);
  cluster.cut_power(damaged);
  REQUIRE(cluster.start(damaged));
  REQUIRE(cluster.node(cluster.leader().value()).open_queue("orders").value().send("after"));
  become_alike(cluster);
}

TEST_CASE("a leader with a corrupt shard gives up all shards and does not disrupt the new leader") {
  const ShardId lost = GENERATE(catalog_shard, data_shard);
  SimCluster cluster;
  for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
  const std::size_t first = cluster.leader().value();
  REQUIRE(cluster.node(first).create_queue("orders"));
  cluster.scheduler().run_for(1s);
  leave_damaged(cluster);
  lose(cluster, first, lost);
  cluster.scheduler().run_for(2s);

  const auto second = cluster.leader();
  REQUIRE(second);
  CHECK(*second != first);
  Node& node = cluster.node(*second);
  REQUIRE(node.create_queue("more"));
  const Queue queue = node.open_queue("orders").value();
  std::chrono::nanoseconds longest{0};
  for (int i = 0; i < 100; ++i) {
    const SteadyTime asked = cluster.scheduler().now();
    REQUIRE(queue.send("one"));
    longest = std::max<std::chrono::nanoseconds>(longest, cluster.scheduler().now() - asked);
    cluster.scheduler().run_for(50ms);
  }
  CHECK(longest < 100ms);  // a leadership transfer would block sends for up to an election timeout
  CHECK(stage_of(cluster, *second, first) == PeerStage::damaged);
  CHECK(node.transfer_leadership(first + 1).error() == errc::invalid_argument);
  CHECK(cluster.serves(*second));
}

TEST_CASE("a leadership transfer skips peers with a corrupt shard") {
  SimCluster cluster({.peers = 7});
  for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
  const std::size_t first = cluster.leader().value();
  REQUIRE(cluster.node(first).create_queue("orders"));
  // Among equally up-to-date peers, the one with the highest id is chosen.
  const std::size_t without_catalog = first == 6 ? 5 : 6;
  const std::size_t without_data = first >= 5 ? 4 : 5;
  leave_damaged(cluster);
  lose(cluster, without_data, data_shard);
  lose(cluster, without_catalog, catalog_shard);
  cluster.scheduler().run_for(1s);
  CHECK(stage_of(cluster, first == 0 ? 1 : 0, without_data) == PeerStage::damaged);
  REQUIRE(cluster.node(first).drain_peer(first + 1));
  cluster.scheduler().run_for(3s);
  const auto second = cluster.leader();
  REQUIRE(second);
  CHECK(*second != first);
  CHECK(*second != without_data);
  CHECK(*second != without_catalog);
  CHECK(cluster.node(*second).create_queue("more"));
}

TEST_CASE(
    "a leader that finds a corrupt record that a follower needs steps down for a peer that can read it") {
  SimCluster cluster({.log_cache_bytes = 1});  // a lagging follower is served from disk
  for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
  const std::size_t first = cluster.leader().value();
  const std::size_t away = (first + 1) % 3;
  const Queue queue = cluster.node(first).create_queue("orders").value();
  cluster.scheduler().run_for(1s);
  cluster.kill(away);
  for (int i = 0; i < 10; ++i) REQUIRE(queue.send(std::to_string(i)));
  cluster.scheduler().run_for(1s);
  const LogIndex last = cluster.progress(first, data_shard).last;
  REQUIRE(cluster.disk(first).damage_record(data_shard, LogIndex(last.value - 5)));

  REQUIRE(cluster.start(away));
  cluster.scheduler().run_for(5s);
  CHECK(cluster.observer(first).times(NodeEvent::shard_stopped) == 1);
  const auto second = cluster.leader();
  REQUIRE(second);
  CHECK(*second != first);
  const auto is_even = [&] {
    return cluster.progress(away, data_shard).applied ==
           cluster.progress(3 - first - away, data_shard).applied;
  };
  CHECK(cluster.scheduler().run_until(is_even, cluster.scheduler().now() + 10s));
  await_rebuilt(cluster, first);
  become_alike(cluster);
}

TEST_CASE(
    "a peer with a corrupt shard is elected if only it has the newest entries, then transfers leadership") {
  SimCluster cluster;
  for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
  const std::size_t first = cluster.leader().value();
  const std::size_t without_data = (first + 1) % 3;
  const std::size_t healthy = (first + 2) % 3;
  const Queue queue = cluster.node(first).create_queue("orders").value();
  cluster.scheduler().run_for(1s);
  leave_damaged(cluster);
  lose(cluster, without_data, data_shard);
  cluster.cut(first, healthy);
  cluster.cut(healthy, first);
  queue.send_async("newest", {}, [](const Result<Sent>&) {});
  cluster.scheduler().run_for(100ms);
  lose(cluster, first, catalog_shard);
  cluster.scheduler().run_for(3s);  // it no longer leads the data shard
  cluster.heal();

  REQUIRE(cluster.leader() == healthy);
  const auto got = cluster.node(healthy).open_queue("orders").value().receive({.max_messages = 10}).value();
  REQUIRE(got.size() == 1);
  CHECK(got.front().body() == "newest");
}
