// Where replicas and voters are in a simulated cluster: over zones, through restarts, and as peers leave.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/calls.hpp"
#include "integration/spread/spread.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// The first three peers are the initial members. The others join as learners that hold shards.
struct PlacedCluster : testkit::SimCluster {
  /// `zones` has a letter for each peer, or `-` for none.
  explicit PlacedCluster(std::string_view zones, std::uint64_t seed = 1)
      : SimCluster({.seed = seed, .peers = zones.size(), .founders = 3, .full_stack = true, .spread = true}) {
    for (std::size_t peer = 0; peer < size(); ++peer) {
      if (zones[peer] != '-') set_zone(peer, std::string(1, zones[peer]));
    }
  }

  void start_all(bool as_reserves = false) {
    for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(start(peer));
    for (std::size_t peer = 3; peer < size(); ++peer) {
      const std::string at = address(peer);
      const engine::ChangeMembers add{
          .address = at, .votes = false, .holds_shards = true, .is_reserve = as_reserves};
      REQUIRE(detail::execute(*detail::Access::state(admin()), add));
      REQUIRE(start(peer));
      REQUIRE(admit(peer));
    }
    settle();
  }
  /// Creates the queue "jobs" on `per_peer` replicas for each peer, with 30 messages.
  void create_jobs(std::uint32_t per_peer) {
    REQUIRE(admin().configure_shards({.replicas_per_peer = per_peer}));
    send_all(admin().create_queue("jobs", spread_over(64)).value(), one_per_group(30));
    settle();
  }
  void restart(std::size_t peer) {
    REQUIRE(close(peer));
    scheduler().run_for(2s);
    REQUIRE(start(peer));
    scheduler().run_for(2s);
  }
  /// Runs until nothing has changed for three rounds of the planner.
  void settle() {
    int calm = 0;
    for (int second = 0; second < 90 && calm < 3; ++second) {
      scheduler().run_for(1s);
      calm = status().is_settled() ? calm + 1 : 0;
    }
    REQUIRE(calm == 3);
  }

  Node& admin() { return node(leader().value()); }
  ClusterStatus status() { return admin().cluster_status().value(); }
  std::set<std::uint64_t> voters() {
    std::set<std::uint64_t> ids;
    for (const PeerStatus& peer : status().peers) {
      if (peer.votes) ids.insert(peer.id);
    }
    return ids;
  }
  /// A replica that has moved has a new id.
  std::set<std::uint64_t> replica_ids() {
    std::set<std::uint64_t> ids;
    for (const ShardSummary& shard : status().shards) {
      for (const ReplicaSummary& replica : shard.replicas) ids.insert(replica.id);
    }
    return ids;
  }
  /// The zone of each peer, in the order of their ids.
  std::string recorded_zones() {
    std::string zones(size(), '-');
    for (const PeerStatus& peer : status().peers)
      zones.at(peer.id - 1) = peer.zone.empty() ? '-' : peer.zone[0];
    return zones;
  }
  std::size_t jobs_left() { return drain_bodies(admin().open_queue("jobs").value()).size(); }
};

TEST_CASE("the loss of any of three zones pauses sends for under 3 s, also on idle shards", "[heavy]") {
  const std::string zones = "aabbcc";
  // A frozen machine closes no connection, as after a power cut.
  const auto [lost, freezes, uses_client] = GENERATE(table<char, bool, bool>(
      {{'a', true, true}, {'a', false, false}, {'b', true, false}, {'c', false, true}}));
  CAPTURE(lost, freezes, uses_client);
  PlacedCluster cluster(zones, static_cast<std::uint64_t>(lost));
  cluster.start_all();
  cluster.create_jobs(3);
  CHECK(zone_risks(cluster.status()).empty());
  REQUIRE(cluster.admin().add_user("ann", {.administrator = true}));
  REQUIRE(cluster.admin().create_queue("shared"));
  // The client's first addresses are in the zone that is lost.
  const std::size_t first = zones.find(lost);
  Client client = cluster.connect("ann", {first, first + 1, (first + 2) % 6, (first + 4) % 6}).value();
  Node& survivor = cluster.node((first + 5) % 6);
  const Queue jobs = (uses_client ? client.open_queue("jobs") : survivor.open_queue("jobs")).value();
  const Queue shared = (uses_client ? client.open_queue("shared") : survivor.open_queue("shared")).value();
  send_all(jobs, one_per_group(30));
  cluster.scheduler().run_for(5s);
  REQUIRE(std::ranges::all_of(cluster.status().shards, &ShardSummary::is_idle));

  for (std::size_t peer = 0; peer < zones.size(); ++peer) {
    if (zones[peer] == lost) {
      if (freezes) {
        cluster.set_paused(peer, true);
      } else {
        cluster.kill(peer);
      }
    }
  }
  const auto lost_at = cluster.scheduler().now();
  CHECK(parts_among(send_all(jobs, one_per_group(60))) == 6);
  REQUIRE(shared.send("after"));
  CHECK(std::chrono::duration_cast<Milliseconds>(cluster.scheduler().now() - lost_at).count() < 3'000);
  cluster.scheduler().run_for(2s);
  CHECK(zone_risks(cluster.status()).size() == 2);
  CHECK(cluster.jobs_left() == 120);
}

TEST_CASE("a cluster that gets its zones in a rolling restart spreads its replicas and voters", "[heavy]") {
  PlacedCluster cluster("------");
  cluster.start_all();
  cluster.create_jobs(2);
  const auto replicas = cluster.replica_ids();
  const std::string zones = "aabbcc";
  for (std::size_t peer = 0; peer < 6; ++peer) {
    cluster.set_zone(peer, std::string(1, zones[peer]));
    cluster.restart(peer);
  }
  cluster.settle();
  CHECK(cluster.recorded_zones() == zones);
  CHECK(cluster.replica_ids() != replicas);
  CHECK(cluster.voters().size() == 3);
  CHECK(zone_risks(cluster.status()).empty());
  CHECK(cluster.jobs_left() == 30);
}

TEST_CASE("the status names the zone that has a majority of the voters and of a shard") {
  PlacedCluster cluster("aab");
  cluster.start_all();
  const Queue queue = cluster.admin().create_queue("jobs", spread_over(1)).value();
  REQUIRE(queue.send("first"));
  for (std::size_t peer = 0; peer < 3; ++peer) {
    const ClusterStatus status = cluster.node(peer).cluster_status().value();
    const auto risks = zone_risks(status);
    REQUIRE(risks.size() == 1);
    CHECK(risks[0].zone == "a");
    CHECK(risks[0].stops_cluster);
    CHECK(risks[0].shards == std::vector{status.shards.at(0).id});
  }
}

TEST_CASE("a rolling restart moves no replica, with or without drains", "[heavy]") {
  const bool drains = GENERATE(false, true);
  CAPTURE(drains);
  PlacedCluster cluster("-----");
  cluster.start_all();
  cluster.create_jobs(3);
  const auto replicas = cluster.replica_ids();
  for (std::size_t peer = 0; peer < 5; ++peer) {
    if (drains) {
      REQUIRE(cluster.admin().drain_peer(peer + 1));
      cluster.scheduler().run_for(3s);
      CHECK(std::ranges::count(cluster.status().shards, peer + 1, &ShardSummary::leader) == 0);
    }
    cluster.restart(peer);
    if (drains) REQUIRE(cluster.admin().drain_peer(peer + 1, false));
  }
  cluster.settle();
  CHECK(cluster.replica_ids() == replicas);
  CHECK(cluster.jobs_left() == 30);
}

TEST_CASE("a peer that is killed after its replicas have moved away logs no error about them") {
  PlacedCluster cluster("----");
  for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
  cluster.create_jobs(4);
  // The checkpoint of a clean close lists all four replicas.
  for (std::size_t peer = 0; peer < 3; ++peer) cluster.restart(peer);
  REQUIRE(cluster.admin().add_peer(PlacedCluster::address(3), {.votes = false, .holds_shards = true}));
  REQUIRE(cluster.start(3));
  REQUIRE(cluster.admit(3));
  cluster.settle();
  for (std::size_t peer = 0; peer < 3; ++peer) {
    REQUIRE(cluster.replicas(peer).size() == 3);
    cluster.kill(peer);
    cluster.cut(cluster.leader().value(), peer);
    REQUIRE(cluster.start(peer));
    cluster.scheduler().run_for(1s);
    cluster.heal();
    cluster.settle();
    CHECK(cluster.observer(peer).lines(LogLevel::error) == std::vector<std::string>());
  }
  CHECK(cluster.jobs_left() == 30);
}

TEST_CASE("two of five peers leave at once while sends go on, and three voters remain", "[heavy]") {
  const auto [first, second] = GENERATE(std::pair(0U, 1U), std::pair(2U, 3U), std::pair(3U, 4U));
  CAPTURE(first, second);
  PlacedCluster cluster("-----");
  cluster.start_all(true);
  cluster.create_jobs(3);
  CHECK(cluster.voters() == std::set<std::uint64_t>{1, 2, 3});
  Node& staying = cluster.node(first == 0 ? 4 : 0);
  const Queue jobs = staying.open_queue("jobs").value();
  REQUIRE(staying.remove_peer(first + 1));
  REQUIRE(staying.remove_peer(second + 1));
  std::size_t sent = 30;
  for (int round = 0; round < 200 && cluster.status().peers.size() > 3; ++round) {
    const auto before = cluster.scheduler().now();
    sent += send_all(jobs, one_per_group(10)).size();
    CHECK(cluster.scheduler().now() - before < 3s);
    cluster.scheduler().run_for(300ms);
  }
  cluster.lose(first);
  cluster.lose(second);
  const ClusterStatus status = cluster.status();
  CHECK(status.peers.size() == 3);
  CHECK(cluster.voters().size() == 3);
  for (const PeerStatus& peer : status.peers) CHECK(replicas_on(status, peer.id) == 5);
  CHECK(cluster.jobs_left() == sent);
}

TEST_CASE("reserves take over when all voters leave") {
  PlacedCluster cluster("------");
  cluster.start_all(true);
  for (std::uint64_t peer = 1; peer <= 3; ++peer) {
    Error error = cluster.node(5).remove_peer(peer).error();
    for (int retry = 0; retry < 20 && error == errc::no_quorum; ++retry) {
      cluster.scheduler().run_for(100ms);
      error = cluster.node(5).remove_peer(peer).error();
    }
    REQUIRE(error == errc::ok);
  }
  cluster.settle();
  CHECK(cluster.voters() == std::set<std::uint64_t>{4, 5, 6});
  CHECK(cluster.status().peers.size() == 3);
}

TEST_CASE("a reserve takes the vote of a voter that has been unreachable for 30 s") {
  PlacedCluster cluster("----");
  cluster.start_all(true);
  REQUIRE(cluster.admin().transfer_leadership(1));
  cluster.kill(0);
  cluster.scheduler().run_for(25s);
  CHECK(cluster.voters() == std::set<std::uint64_t>{1, 2, 3});
  cluster.scheduler().run_for(15s);
  CHECK(cluster.voters() == std::set<std::uint64_t>{2, 3, 4});
  REQUIRE(cluster.start(0));
  cluster.settle();
  CHECK(cluster.node(0).create_queue("jobs"));
  CHECK(cluster.voters() == std::set<std::uint64_t>{2, 3, 4});
}

}  // namespace
}  // namespace peerq::test
