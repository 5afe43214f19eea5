// The planner, on random clusters: its steps are valid, it ends, and the result is whole and balanced.

#include "node/placement/planner.hpp"

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "peerq/engine/catalog/shard_changes.hpp"

namespace peerq::test {
namespace {

using engine::ReplicaPlace;
using engine::ReplicaStage;
using engine::ShardPlace;
using engine::ShardVerb;
using placement::Presence;

struct PlannedCluster {
  PlannedCluster(std::size_t peer_count, std::size_t shards, ShardOptions options = {}) {
    map.options = options;
    std::vector<engine::ShardHolder> holders;
    for (std::size_t i = 0; i < peer_count; ++i) holders.push_back({add_peer()});
    for (const ShardId id : engine::choose_shards(map, holders, shards)) {
      ++map.find(id)->queues;
      reports[id] = {.weight = 1'000};
    }
  }

  PeerId add_peer() { return peers.emplace_back(placement::PlannedPeer{PeerId(++last_peer)}).id; }

  /// Applies steps until there is none. Moves stay in progress.
  std::size_t plan_all() {
    std::size_t steps = 0;
    for (auto round = placement::plan(map, peers, reports); !round.empty();
         round = placement::plan(map, peers, reports)) {
      for (const engine::ChangeShards& step : round) {
        REQUIRE(engine::apply_change(step, map) == errc::ok);
        REQUIRE(++steps < 10'000);
        moves += step.verb == ShardVerb::move ? 1U : 0U;
        check_step(step);
      }
    }
    return steps;
  }

  void check_step(const engine::ChangeShards& step) const {
    if (step.verb != ShardVerb::move || step.peer == PeerId()) return;
    const auto target = std::ranges::find(peers, step.peer, &placement::PlannedPeer::id);
    REQUIRE((target != peers.end() && target->presence == Presence::reachable && !target->is_unfit));
    const auto joins = [&](const ShardPlace& shard) {
      return shard.on(step.peer) != nullptr && shard.on(step.peer)->stage == ReplicaStage::joining;
    };
    REQUIRE(std::ranges::count_if(map.shards, joins) <=
            static_cast<std::ptrdiff_t>(placement::moves_per_peer_max));
  }

  /// Lets every move succeed, until the planner has nothing more to do.
  void settle() {
    for (int round = 0; round < 1'000; ++round) {
      for (auto& [id, report] : reports)
        report.reconciled_version = map.find(id) != nullptr ? map.find(id)->version : 0;
      if (plan_all() == 0) return;
    }
    FAIL("the planner does not end");
  }

  std::ptrdiff_t stored(PeerId peer) const {
    return std::ranges::count_if(map.shards,
                                 [peer](const ShardPlace& shard) { return shard.on(peer) != nullptr; });
  }

  void check_whole() const {
    for (const ShardPlace& shard : map.shards) {
      std::set<PeerId> holders;
      for (const ReplicaPlace& replica : shard.replicas) {
        CHECK((replica.stage == ReplicaStage::member && !replica.is_lost));
        CHECK(std::ranges::count(peers, replica.peer, &placement::PlannedPeer::id) == 1);
        holders.insert(replica.peer);
      }
      CHECK(shard.replicas.size() == engine::replica_target(map.options, peers.size()));
      CHECK(holders.size() == shard.replicas.size());
      CHECK(holders.contains(shard.leader));
    }
  }

  engine::ShardMap map;
  std::vector<placement::PlannedPeer> peers;
  std::map<ShardId, placement::PlannedShard> reports;
  std::uint64_t last_peer = 0;
  std::size_t moves = 0;
};

void change_at_random(PlannedCluster& cluster, std::mt19937_64& random) {
  auto& peers = cluster.peers;
  const ShardPlace& shard = cluster.map.shards[random() % cluster.map.shards.size()];
  switch (random() % 4) {
    case 0: cluster.add_peer(); break;
    case 1:
      if (peers.size() > 1) peers.erase(peers.begin() + static_cast<std::ptrdiff_t>(random() % peers.size()));
      break;
    case 2: cluster.map.options.replicas = random() % 2 == 0 ? 3 : 5; break;
    default:
      REQUIRE(engine::apply_change(
                  {.verb = ShardVerb::lose, .shard = shard.id, .replica = shard.replicas.back().id},
                  cluster.map) == errc::ok);
  }
}

TEST_CASE("a new queue avoids a shard that has no majority") {
  std::vector<engine::ShardHolder> holders;
  for (std::uint64_t peer = 1; peer <= 6; ++peer) holders.push_back({PeerId(peer)});
  engine::ShardMap map;
  map.options.replicas_per_peer = 1;
  const auto shards = engine::choose_shards(map, holders, 2);
  REQUIRE(shards.size() == 2);
  map.find(shards[1])->queues = 5;
  auto& replicas = map.find(shards[0])->replicas;

  holders[replicas[0].peer.value - 1].is_reachable = false;
  CHECK(engine::choose_shards(map, holders, 1).at(0) == shards[0]);

  SECTION("because a second peer is unreachable") {
    holders[replicas[1].peer.value - 1].is_reachable = false;
  }
  SECTION("because a second replica is lost") { replicas[1].is_lost = true; }
  CHECK(engine::choose_shards(map, holders, 1).at(0) == shards[1]);
  CHECK(engine::choose_shards(map, holders, 2) == std::vector{shards[1]});
  CHECK(engine::choose_shards(map, holders, 2, {}, {.version = 6}).size() == 2);
}

TEST_CASE("a new queue avoids the shards of lost peers that were removed, and places none on them") {
  PlannedCluster cluster(6, 1);
  std::vector<engine::ShardHolder> holders;
  std::vector<engine::MemberInfo> members;
  for (const placement::PlannedPeer& peer : cluster.peers) {
    holders.push_back({peer.id, peer.id > PeerId(4)});
    if (peer.id > PeerId(4)) members.push_back({"", {.peer = peer.id, .replaces = {}}});
  }
  const auto chosen = engine::choose_shards(cluster.map, holders, 64, members);
  CHECK(chosen.size() == 5);
  for (const ShardId id : chosen) CHECK(cluster.map.find(id)->replicas.size() == 2);
}

TEST_CASE("planner: after any changes every shard is whole and the peers store equal shares") {
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    INFO("seed " << seed);
    std::mt19937_64 random(seed);
    PlannedCluster cluster(3 + random() % 8, 1 + random() % 20);
    for (int change = 0; change < 8; ++change) {
      change_at_random(cluster, random);
      if (random() % 2 == 0) {
        cluster.settle();
      } else {
        (void)cluster.plan_all();
      }
    }
    cluster.settle();
    cluster.check_whole();
    const auto [least, most] =
        std::ranges::minmax(cluster.peers, {}, [&](const auto& peer) { return cluster.stored(peer.id); });
    CHECK(cluster.stored(most.id) - cluster.stored(least.id) <= 1);
  }
}

TEST_CASE("planner: balancing ends for any weights, and noise in them moves nothing more") {
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    INFO("seed " << seed);
    std::mt19937_64 random(seed);
    PlannedCluster cluster(3 + random() % 8, 20);
    for (auto& [id, report] : cluster.reports) report.weight = 1'000 + random() % 9'000;
    cluster.add_peer();
    cluster.settle();
    cluster.check_whole();
  }
  PlannedCluster even(7, 14);
  even.add_peer();
  even.settle();
  std::mt19937_64 random(1);  // NOLINT(cert-msc32-c,cert-msc51-cpp): the test must be repeatable
  for (int round = 0; round < 100; ++round) {
    for (auto& [id, report] : even.reports) report.weight = 970 + random() % 60;
    CHECK(even.plan_all() == 0);
  }
}

TEST_CASE("planner: doubling the peers moves half of the replicas, and each peer leads one shard") {
  PlannedCluster cluster(3, 6);
  for (int i = 0; i < 3; ++i) cluster.add_peer();
  cluster.settle();
  CHECK(cluster.moves == 9);
  for (const placement::PlannedPeer& peer : cluster.peers) {
    CHECK(cluster.stored(peer.id) == 3);
    CHECK(std::ranges::count(cluster.map.shards, peer.id, &ShardPlace::leader) == 1);
  }
}

TEST_CASE("planner: balancing moves followers before leaders") {
  PlannedCluster cluster(3, 6);
  cluster.add_peer();
  cluster.plan_all();
  REQUIRE(cluster.moves == 2);
  for (const ShardPlace& shard : cluster.map.shards) CHECK(shard.on(shard.leader)->stays());
}

TEST_CASE("planner: a silent peer keeps its replicas until it is gone") {
  PlannedCluster cluster(5, 10);
  cluster.settle();
  cluster.peers[0].presence = Presence::absent;
  cluster.settle();
  CHECK(cluster.stored(PeerId(1)) == 6);
  cluster.peers[0].presence = Presence::gone;
  cluster.settle();
  CHECK(cluster.stored(PeerId(1)) == 0);
  cluster.check_whole();
}

TEST_CASE("planner: only a new peer takes the replicas of one that has been silent for 30 s") {
  PlannedCluster cluster(5, 10);
  cluster.settle();
  cluster.peers[0].presence = Presence::replaceable;
  cluster.settle();
  CHECK(cluster.stored(PeerId(1)) == 6);
  const PeerId successor = cluster.add_peer();
  cluster.peers.back().is_new = true;
  cluster.plan_all();
  // The first moves are those of the silent peer's replicas, and they go nowhere else.
  CHECK(cluster.moves == placement::moves_per_peer_max);
  for (const ShardPlace& shard : cluster.map.shards)
    CHECK(shard.is_moving() == (shard.on(PeerId(1)) != nullptr && shard.on(successor) != nullptr));
  cluster.settle();
  CHECK(cluster.stored(PeerId(1)) == 0);
  cluster.check_whole();
}

TEST_CASE("a shard may be recovered if it can have stopped between a removal and a promotion (R38)") {
  PlannedCluster cluster(3, 1);
  const ShardPlace& shard = cluster.map.shards.front();
  const auto all_but_third = [](PeerId peer) { return peer != PeerId(3); };
  CHECK_FALSE(engine::may_lack_majority(shard, all_but_third));
  cluster.peers[0].presence = Presence::gone;
  cluster.add_peer();
  cluster.plan_all();
  REQUIRE(shard.is_moving());
  CHECK_FALSE(engine::may_lack_majority(shard, [](PeerId) { return true; }));
  CHECK(engine::may_lack_majority(shard, all_but_third));
}

TEST_CASE("planner: a rolling restart with drains moves leaders and no replica") {
  PlannedCluster cluster(5, 10);
  cluster.settle();
  cluster.moves = 0;
  for (placement::PlannedPeer& peer : cluster.peers) {
    peer.is_drained = true;
    cluster.settle();
    CHECK(!std::ranges::contains(cluster.map.shards, peer.id, &ShardPlace::leader));
    peer.presence = Presence::absent;
    cluster.settle();
    peer = {.id = peer.id};
    cluster.settle();
    CHECK(std::ranges::contains(cluster.map.shards, peer.id, &ShardPlace::leader));
  }
  CHECK(cluster.moves == 0);
}

TEST_CASE("planner: uncertain weights move replicas only to a peer that has too few") {
  PlannedCluster cluster(5, 10);
  cluster.settle();
  for (const ShardPlace& shard : cluster.map.shards) {
    if (shard.on(PeerId(1)) != nullptr) cluster.reports[shard.id].weight = 3'000;
  }
  const auto moves = [&](placement::Weights weights) {
    const auto steps = placement::plan(cluster.map, cluster.peers, cluster.reports, weights);
    return std::ranges::count(steps, ShardVerb::move, &engine::ChangeShards::verb);
  };
  CHECK(moves(placement::Weights::settled) > 0);
  CHECK(moves(placement::Weights::uncertain) == 0);
  cluster.add_peer();
  CHECK(moves(placement::Weights::uncertain) == 2);
}

/// The most replicas of the shard that one zone has.
std::size_t most_in_one_zone(const PlannedCluster& cluster, const ShardPlace& shard) {
  std::map<std::string, std::size_t> counts;
  std::size_t most = 1;
  for (const placement::PlannedPeer& peer : cluster.peers) {
    if (!peer.zone.empty() && shard.on(peer.id) != nullptr) most = std::max(most, ++counts[peer.zone]);
  }
  return most;
}

/// The least that `most_in_one_zone` can be with these peers.
std::size_t least_in_one_zone(const PlannedCluster& cluster) {
  for (std::size_t limit = 1;; ++limit) {
    std::map<std::string, std::size_t> counts;
    std::size_t places = 0;
    for (const placement::PlannedPeer& peer : cluster.peers) {
      if (peer.zone.empty() || ++counts[peer.zone] <= limit) ++places;
    }
    if (places >= engine::replica_target(cluster.map.options, cluster.peers.size())) return limit;
  }
}

TEST_CASE("planner: after any changes of peers, zones and weights it ends with the best spread over zones") {
  const std::vector<std::string> zones{"", "a", "a", "a", "b", "b", "c"};
  for (std::uint64_t seed = 1; seed <= 100; ++seed) {
    INFO("seed " << seed);
    std::mt19937_64 random(seed);
    PlannedCluster cluster(3 + random() % 7, 1 + random() % 12);
    for (int change = 0; change < 4; ++change) {
      change_at_random(cluster, random);
      for (placement::PlannedPeer& peer : cluster.peers) {
        if (random() % 2 == 0) peer.zone = zones[random() % zones.size()];
      }
      for (auto& [id, report] : cluster.reports) report.weight = 1'000 + random() % 9'000;
      if (random() % 2 == 0) {
        cluster.settle();
      } else {
        (void)cluster.plan_all();
      }
    }
    cluster.settle();
    cluster.check_whole();
    for (const ShardPlace& shard : cluster.map.shards)
      CHECK(most_in_one_zone(cluster, shard) == least_in_one_zone(cluster));
  }
}

TEST_CASE("planner: the replicas of a zone that is gone are rebuilt in the others, and return with it") {
  PlannedCluster cluster(6, 12);
  for (std::size_t i = 0; i < 6; ++i) cluster.peers[i].zone = std::to_string(i / 2);
  cluster.settle();
  for (const placement::PlannedPeer& peer : cluster.peers) CHECK(cluster.stored(peer.id) == 6);
  cluster.peers[0].presence = cluster.peers[1].presence = Presence::gone;
  cluster.settle();
  cluster.check_whole();
  CHECK(cluster.stored(PeerId(1)) + cluster.stored(PeerId(2)) == 0);
  cluster.peers[0].presence = cluster.peers[1].presence = Presence::reachable;
  cluster.settle();
  for (const ShardPlace& shard : cluster.map.shards) CHECK(most_in_one_zone(cluster, shard) == 1);
}

TEST_CASE("new shards are placed in different zones, as far as those have reachable peers") {
  PlannedCluster cluster(6, 0);
  std::vector<engine::ShardHolder> holders;
  std::vector<engine::MemberInfo> members;
  for (placement::PlannedPeer& peer : cluster.peers) {
    peer.zone = std::to_string(holders.size() / 2);
    holders.push_back({peer.id});
    members.push_back({"", {.peer = peer.id, .replaces = {}, .zone = peer.zone}});
  }
  SECTION("all are reachable") {
    REQUIRE(engine::choose_shards(cluster.map, holders, 12, members).size() == 12);
    for (const ShardPlace& shard : cluster.map.shards) CHECK(most_in_one_zone(cluster, shard) == 1);
    for (const placement::PlannedPeer& peer : cluster.peers) CHECK(cluster.stored(peer.id) == 6);
  }
  SECTION("one zone is down") {
    holders[0].is_reachable = holders[1].is_reachable = false;
    REQUIRE(engine::choose_shards(cluster.map, holders, 12, members).size() == 12);
    cluster.check_whole();
    CHECK(cluster.stored(PeerId(1)) + cluster.stored(PeerId(2)) == 0);
  }
}

TEST_CASE("planner: a move to a peer that has fallen silent is turned back") {
  PlannedCluster cluster(3, 6);
  const PeerId joining_peer = cluster.add_peer();
  cluster.plan_all();
  REQUIRE(cluster.stored(joining_peer) == 2);
  cluster.peers.back().presence = Presence::absent;
  cluster.plan_all();
  cluster.settle();
  CHECK(cluster.stored(joining_peer) == 0);
  cluster.check_whole();
  for (const ShardPlace& shard : cluster.map.shards) CHECK(shard.replicas == shard.founders);
}

TEST_CASE("planner: an unfit peer gets no new replica, and moves to it end only if it lacks space") {
  PlannedCluster cluster(3, 6);
  const PeerId added = cluster.add_peer();
  placement::PlannedPeer& peer = cluster.peers.back();
  peer.is_unfit = true;
  cluster.settle();
  CHECK(cluster.moves == 0);
  peer.is_unfit = false;
  cluster.plan_all();
  REQUIRE(cluster.stored(added) == 2);
  peer.is_unfit = true;
  CHECK(cluster.plan_all() == 0);

  peer.is_unfit = false;
  peer.lacks_space = true;
  cluster.plan_all();
  cluster.settle();
  for (const ShardPlace& shard : cluster.map.shards) CHECK(shard.replicas == shard.founders);
}

TEST_CASE("planner: the replica of a removed peer waits for a target that has space") {
  PlannedCluster cluster(3, 1);
  const PeerId full = cluster.add_peer();
  cluster.peers.erase(cluster.peers.begin());
  cluster.plan_all();
  REQUIRE(cluster.stored(full) == 1);
  cluster.peers.back().lacks_space = true;
  CHECK(cluster.plan_all() == 0);
  cluster.add_peer();
  cluster.plan_all();
  cluster.settle();
  CHECK(cluster.stored(full) == 0);
  cluster.check_whole();
}

TEST_CASE("planner: a replica reaches a peer with space after two that were full") {
  PlannedCluster cluster(3, 1);
  const ShardPlace& shard = cluster.map.shards[0];
  cluster.peers.erase(cluster.peers.begin());
  for (int full = 0; full < 2; ++full) {
    const PeerId target = cluster.add_peer();
    cluster.plan_all();
    REQUIRE(shard.on(target) != nullptr);
    cluster.reports[shard.id].learners.insert(shard.on(target)->id);
    cluster.peers.back().lacks_space = true;
  }
  CHECK(cluster.plan_all() == 0);
  SECTION("at once") {}
  SECTION("after the first was tried again") {
    cluster.peers[2].lacks_space = false;
    CHECK(cluster.plan_all() != 0);
    cluster.peers[2].lacks_space = true;
  }
  const PeerId empty = cluster.add_peer();
  cluster.plan_all();
  cluster.settle();
  CHECK(cluster.stored(empty) == 1);
  cluster.check_whole();
}

TEST_CASE("planner: a lost replica is replaced only if its shard's leader does not hear from it") {
  PlannedCluster cluster(3, 1);
  ShardPlace& shard = cluster.map.shards[0];
  shard.replicas[0].is_lost = shard.replicas[1].is_lost = true;
  cluster.reports[shard.id].reachable = {shard.replicas[0].id, shard.replicas[2].id};
  cluster.plan_all();
  CHECK(cluster.moves == 1);
  CHECK(shard.replicas[0].stage == ReplicaStage::member);
  CHECK(shard.replicas[1].stage == ReplicaStage::leaving);
}

TEST_CASE("planner: a cluster shrinks to one peer, also if a shard has no replica there") {
  PlannedCluster cluster(6, 4);
  REQUIRE(cluster.stored(PeerId(1)) < 4);
  cluster.peers.resize(1);
  cluster.settle();
  cluster.check_whole();
}

TEST_CASE("planner: a peer that leaves does not wait for one that is gone") {
  PlannedCluster cluster(2, 2);
  cluster.add_peer();
  cluster.peers.back().presence = Presence::replaceable;
  cluster.peers.erase(cluster.peers.begin());
  cluster.settle();
  CHECK(cluster.stored(PeerId(1)) == 2);
  cluster.peers.back().presence = Presence::gone;
  cluster.settle();
  CHECK(cluster.stored(PeerId(1)) == 0);
  CHECK(cluster.stored(PeerId(2)) == 2);
}

TEST_CASE("planner: no step of a round is accepted for a shard that has changed since it was planned") {
  PlannedCluster cluster(5, 1);
  const ShardPlace shard = cluster.map.shards[0];
  cluster.peers[0].presence = cluster.peers[1].presence = Presence::gone;
  const auto round = placement::plan(cluster.map, cluster.peers, cluster.reports);
  REQUIRE_FALSE(round.empty());
  REQUIRE(engine::apply_change({.verb = ShardVerb::lose, .shard = shard.id, .replica = shard.replicas[2].id},
                               cluster.map) == errc::ok);
  for (const engine::ChangeShards& step : round)
    CHECK(engine::apply_change(step, cluster.map) == errc::in_use);
}

TEST_CASE("planner: a shard without a leader is left alone, and only one without queues is retired") {
  PlannedCluster cluster(3, 2);
  const ShardId silent = cluster.map.shards[0].id;
  const ShardId empty = cluster.map.shards[1].id;
  cluster.reports.erase(silent);
  cluster.reports[empty].is_disposable = true;
  cluster.peers[0].presence = Presence::gone;
  cluster.add_peer();
  cluster.settle();
  CHECK(cluster.map.find(silent)->version == 1);
  cluster.map.find(empty)->queues = 0;
  cluster.settle();
  CHECK(cluster.map.find(empty) == nullptr);
}

TEST_CASE("shard map: a step that was planned for another version of its shard is refused") {
  PlannedCluster cluster(4, 1);
  const ShardPlace shard = cluster.map.shards[0];
  const engine::ChangeShards lead{
      .verb = ShardVerb::lead, .shard = shard.id, .version = 1, .peer = shard.replicas[1].peer};
  CHECK(engine::apply_change(lead, cluster.map) == errc::ok);
  CHECK(engine::apply_change(lead, cluster.map) == errc::in_use);
  CHECK(engine::apply_change({.verb = ShardVerb::retire, .shard = shard.id, .version = 2}, cluster.map) ==
        errc::in_use);
  CHECK(engine::apply_change(
            {.verb = ShardVerb::move, .shard = shard.id, .version = 2, .peer = shard.replicas[0].peer},
            cluster.map) == errc::invalid_argument);
}

TEST_CASE("queue ids: a spread queue's id tells its parts, and the counter never takes the mark") {
  QueueId next((std::uint64_t{7} << 32) + 1);
  const QueueId queue = engine::take_queue_id(next, true);
  CHECK(queue.value == (std::uint64_t{7} << 32) + engine::spread_bit + 64);
  CHECK(engine::queue_of(engine::part_id(queue, 63)) == queue);
  CHECK(engine::is_assigned(engine::part_id(queue, 63), next));
  CHECK_FALSE(engine::is_assigned(QueueId(queue.value + 64), next));
  next = QueueId((std::uint64_t{7} << 32) + engine::spread_bit - 1);
  CHECK_FALSE(engine::is_spread(engine::take_queue_id(next, false)));
  CHECK(engine::take_queue_id(next, false).value == std::uint64_t{8} << 32);
}

}  // namespace
}  // namespace peerq::test
