// Where replicas and voters are in a simulated cluster: over zones, through restarts, and as peers leave.

#include <algorithm>
#include <chrono>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/calls.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

/// The first three peers are the initial members. The others join as learners that hold shards.
struct PlacedCluster : SimRig {
  /// `zones` has a letter for each peer, or `-` for none.
  explicit PlacedCluster(std::string_view zones, std::uint64_t seed = 1)
      : SimRig(stopped,
               {.seed = seed, .peers = zones.size(), .founders = 3, .full_stack = true, .spread = true}) {
    for (std::size_t peer = 0; peer < size(); ++peer) {
      if (zones[peer] != '-') set_zone(peer, std::string(1, zones[peer]));
    }
  }

  void start_and_join_all(bool as_reserves = false) {
    start_all();
    for (std::size_t peer = 3; peer < size(); ++peer) {
      const std::string at = address(peer);
      const engine::ChangeMembers add{
          .address = at, .votes = false, .holds_shards = true, .is_reserve = as_reserves};
      REQUIRE(detail::execute(*detail::Access::state(leading()), add));
      join(peer);
    }
    settle();
  }
  /// Creates the queue "jobs" on `per_peer` replicas for each peer, with 30 messages.
  void create_jobs(std::uint32_t per_peer) {
    REQUIRE(leading().configure_shards({.replicas_per_peer = per_peer}));
    send_all(create("jobs", spread_over(64)), one_per_group(30));
    settle();
  }
  void restart_slowly(std::size_t peer) {
    REQUIRE(close(peer));
    run_for(2s);
    REQUIRE(start(peer));
    run_for(2s);
  }
  /// Runs until nothing has changed for three rounds of the planner.
  void settle() {
    int calm = 0;
    const auto stays_calm = [&] {
      calm = status().is_settled() ? calm + 1 : 0;
      return calm > 3;
    };
    REQUIRE(poll_until(stays_calm, 1s));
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
  std::size_t jobs_left() { return drain_bodies(queue("jobs")).size(); }
};

TEST_CASE("the loss of any of three zones pauses sends for under 3 s, also on idle shards", "[heavy]") {
  const std::string zones = "aabbcc";
  // A frozen machine closes no connection, as after a power cut.
  const auto [lost, freezes, uses_client] = GENERATE(table<char, bool, bool>(
      {{'a', true, true}, {'a', false, false}, {'b', true, false}, {'c', false, true}}));
  CAPTURE(lost, freezes, uses_client);
  PlacedCluster rig(zones, static_cast<std::uint64_t>(lost));
  rig.start_and_join_all();
  rig.create_jobs(3);
  CHECK(zone_risks(rig.status()).empty());
  REQUIRE(rig.leading().add_user("ann", {.administrator = true}));
  rig.create("shared");
  // The client's first addresses are in the zone that is lost.
  const std::size_t first = zones.find(lost);
  Client client = rig.connect("ann", {first, first + 1, (first + 2) % 6, (first + 4) % 6}).value();
  Node& survivor = rig.node((first + 5) % 6);
  const Queue jobs = (uses_client ? client.open_queue("jobs") : survivor.open_queue("jobs")).value();
  const Queue shared = (uses_client ? client.open_queue("shared") : survivor.open_queue("shared")).value();
  send_all(jobs, one_per_group(30));
  rig.run_for(5s);
  REQUIRE(std::ranges::all_of(rig.status().shards, &ShardSummary::is_idle));

  for (const std::size_t peer : {first, first + 1}) {
    if (freezes) {
      rig.set_paused(peer, true);
    } else {
      rig.kill(peer);
    }
  }
  const auto lost_at = rig.now();
  CHECK(parts_among(send_all(jobs, one_per_group(60))) == 6);
  REQUIRE(shared.send("after"));
  CHECK(std::chrono::duration_cast<Milliseconds>(rig.now() - lost_at).count() < 3'000);
  rig.run_for(2s);
  CHECK(zone_risks(rig.status()).size() == 2);
  CHECK(rig.jobs_left() == 120);
}

TEST_CASE("a cluster that gets its zones in a rolling restart spreads its replicas and voters", "[heavy]") {
  PlacedCluster rig("------");
  rig.start_and_join_all();
  rig.create_jobs(2);
  const auto replicas = rig.replica_ids();
  const std::string zones = "aabbcc";
  for (std::size_t peer = 0; peer < 6; ++peer) {
    rig.set_zone(peer, std::string(1, zones[peer]));
    rig.restart_slowly(peer);
  }
  rig.settle();
  CHECK(rig.recorded_zones() == zones);
  CHECK(rig.replica_ids() != replicas);
  CHECK(rig.voter_ids().size() == 3);
  CHECK(zone_risks(rig.status()).empty());
  CHECK(rig.jobs_left() == 30);
}

TEST_CASE("the status names the zone that has a majority of the voters and of a shard") {
  PlacedCluster rig("aab");
  rig.start_and_join_all();
  const Queue queue = rig.create("jobs", spread_over(1));
  REQUIRE(queue.send("first"));
  for (std::size_t peer = 0; peer < 3; ++peer) {
    const ClusterStatus status = rig.status_at(peer);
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
  PlacedCluster rig("-----");
  rig.start_and_join_all();
  rig.create_jobs(3);
  const auto replicas = rig.replica_ids();
  for (std::size_t peer = 0; peer < 5; ++peer) {
    if (drains) {
      REQUIRE(rig.leading().drain_peer(peer + 1));
      rig.run_for(3s);
      CHECK(!std::ranges::contains(rig.status().shards, peer + 1, &ShardSummary::leader));
    }
    rig.restart_slowly(peer);
    if (drains) REQUIRE(rig.leading().drain_peer(peer + 1, false));
  }
  rig.settle();
  CHECK(rig.replica_ids() == replicas);
  CHECK(rig.jobs_left() == 30);
}

TEST_CASE("a peer that is killed after its replicas have moved away logs no error about them") {
  PlacedCluster rig("----");
  rig.start_all();
  rig.create_jobs(4);
  // The checkpoint of a clean close lists all four replicas.
  for (std::size_t peer = 0; peer < 3; ++peer) rig.restart_slowly(peer);
  rig.add_and_join(3, {.votes = false, .holds_shards = true});
  rig.settle();
  for (std::size_t peer = 0; peer < 3; ++peer) {
    REQUIRE(rig.replicas(peer).size() == 3);
    rig.kill(peer);
    rig.cut(rig.await_leader(), peer);
    REQUIRE(rig.start(peer));
    rig.run_for(1s);
    rig.heal();
    rig.settle();
    CHECK(rig.observer(peer).lines(LogLevel::error) == std::vector<std::string>());
  }
  CHECK(rig.jobs_left() == 30);
}

TEST_CASE("two of five peers leave at once while sends go on, and three voters remain", "[heavy]") {
  const auto [first, second] = GENERATE(std::pair(0U, 1U), std::pair(2U, 3U), std::pair(3U, 4U));
  CAPTURE(first, second);
  PlacedCluster rig("-----");
  rig.start_and_join_all(true);
  rig.create_jobs(3);
  CHECK(rig.voter_ids() == std::set<std::uint64_t>{1, 2, 3});
  Node& staying = rig.node(first == 0 ? 4 : 0);
  const Queue jobs = staying.open_queue("jobs").value();
  REQUIRE(staying.remove_peer(first + 1));
  REQUIRE(staying.remove_peer(second + 1));
  std::size_t sent = 30;
  for (int round = 0; round < 200 && rig.status().peers.size() > 3; ++round) {
    const auto before = rig.now();
    sent += send_all(jobs, one_per_group(10)).size();
    CHECK(rig.now() - before < 3s);
    rig.run_for(300ms);
  }
  rig.lose(first);
  rig.lose(second);
  const ClusterStatus status = rig.status();
  CHECK(status.peers.size() == 3);
  CHECK(rig.voter_ids().size() == 3);
  for (const PeerStatus& peer : status.peers) CHECK(replicas_on(status, peer.id) == 5);
  CHECK(rig.jobs_left() == sent);
}

TEST_CASE("reserves take over when all voters leave") {
  PlacedCluster rig("------");
  rig.start_and_join_all(true);
  for (std::uint64_t peer = 1; peer <= 3; ++peer)
    REQUIRE(repeat_until_quorum(rig, 100ms, [&] { return rig.node(5).remove_peer(peer); }));
  rig.settle();
  CHECK(rig.voter_ids() == std::set<std::uint64_t>{4, 5, 6});
  CHECK(rig.status().peers.size() == 3);
}

TEST_CASE("a reserve takes the vote of a voter that has been unreachable for 30 s") {
  PlacedCluster rig("----");
  rig.start_and_join_all(true);
  rig.make_leader(0);
  rig.kill(0);
  rig.run_for(25s);
  CHECK(rig.voter_ids() == std::set<std::uint64_t>{1, 2, 3});
  rig.run_for(15s);
  CHECK(rig.voter_ids() == std::set<std::uint64_t>{2, 3, 4});
  REQUIRE(rig.start(0));
  rig.settle();
  CHECK(rig.node(0).create_queue("jobs"));
  CHECK(rig.voter_ids() == std::set<std::uint64_t>{2, 3, 4});
}

}  // namespace
}  // namespace peerq::test
