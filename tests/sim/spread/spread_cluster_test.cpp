// Spread queues in a simulated cluster: their first use, schedules, and what the status shows.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <set>
#include <string>
#include <vector>

#include "integration/spread/spread.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// Three initial members, and a fourth peer that may be added.
struct SpreadSimCluster : testkit::SimCluster {
  SpreadSimCluster() : SimCluster({.peers = 4, .founders = 3, .full_stack = true, .spread = true}) {}

  Node& start_first(std::size_t peers) {
    for (std::size_t peer = 0; peer < peers; ++peer) REQUIRE(start(peer));
    return node(leader().value());
  }
};

TEST_CASE("the first use of spread shards does not wait for a silent member (S84)") {
  SpreadSimCluster cluster;
  constexpr std::size_t silent = 2;
  cluster.drop_messages([&](std::size_t from, std::size_t, const auto&) { return from == silent; });
  cluster.start_first(3);
  const std::size_t asked = GENERATE(0U, 1U);  // the leader, and a peer that forwards
  CHECK(cluster.node(asked).create_queue("jobs", spread_over(1)).error() == errc::ok);
  cluster.drop_messages({});
}

TEST_CASE("after ten minutes a cluster rebuilds a lost peer's replicas and retires an unused shard (S84)",
          "[heavy]") {
  SpreadSimCluster cluster;
  Node& node = cluster.start_first(3);
  const Queue queue = node.create_queue("jobs", spread_over(3)).value();
  REQUIRE(node.create_queue("unused", spread_over(1)));
  send_all(queue, one_per_group(30));
  REQUIRE(node.add_peer(SpreadSimCluster::address(3), {.votes = false, .holds_shards = true}));
  REQUIRE(cluster.start(3));
  REQUIRE(cluster.admit(3));
  cluster.scheduler().run_for(30s);
  REQUIRE(node.delete_queue("unused"));
  cluster.lose(3);

  cluster.scheduler().run_for(9min);
  const ClusterStatus waiting = node.cluster_status().value();
  CHECK(replicas_on(waiting, 4) == 3);
  CHECK(waiting.shards.size() == 4);

  cluster.scheduler().run_for(2min);
  const ClusterStatus repaired = node.cluster_status().value();
  CHECK(repaired.is_settled());
  CHECK(repaired.shards.size() == 3);
  for (std::uint64_t peer = 1; peer <= 4; ++peer) CHECK(replicas_on(repaired, peer) == (peer == 4 ? 0 : 3));
  CHECK(drain_bodies(queue).size() == 30);
}

TEST_CASE("a move to a full disk is abandoned and retried after five minutes (S84)", "[heavy]") {
  SpreadSimCluster cluster;
  Node& node = cluster.start_first(3);
  send_all(node.create_queue("jobs", spread_over(2)).value(), one_per_group(20));
  cluster.overhear([&](std::size_t from, const port::PeerEnvelope& word) {
    testkit::SimDisk* const disk = cluster.replica_disk(from, {word.shard, word.sender});
    if (from == 3 && disk != nullptr) disk->set_full(true);
  });
  REQUIRE(node.add_peer(SpreadSimCluster::address(3), {.votes = false, .holds_shards = true}));
  REQUIRE(cluster.start(3));
  REQUIRE(cluster.admit(3));
  const auto replicas_after = [&](std::chrono::seconds time) {
    cluster.scheduler().run_for(time);
    return replicas_on(node.cluster_status().value(), 4);
  };
  CHECK(replicas_after(20s) == 1);
  cluster.overhear({});
  CHECK(replicas_after(40s) == 0);
  CHECK(replicas_after(4min) == 0);
  CHECK(replicas_after(1min) == 1);
  CHECK(node.cluster_status().value().is_settled());
}

TEST_CASE("batch items for a part without a leader report the cause of their failure (S80)") {
  SpreadSimCluster cluster;
  Node& node = cluster.start_first(3);
  const Queue queue = node.create_queue("jobs", spread_over(2, {.visibility_timeout = 1h})).value();
  const Session session = node.open_session().value();
  send_all(queue, one_per_group(10));
  std::vector<Delivery> held;
  while (held.size() < 10) held.push_back(queue.receive().value().at(0));
  const auto silent = node.cluster_status().value().shards.at(0).id;
  cluster.drop_messages([silent](std::size_t, std::size_t, const port::PeerEnvelope& word) {
    return word.shard.value == silent;
  });
  cluster.scheduler().run_for(20s);

  const auto check_failure = [](const auto& results) {
    const auto failed = std::ranges::find_if(results, [](const auto& result) { return !result; });
    REQUIRE(failed != results.end());
    CAPTURE(failed->error().detail);
    CHECK(failed->error() == errc::outcome_unknown);
    CHECK(failed->error().detail.starts_with("this part of the batch failed with no_quorum"));
  };
  check_failure(queue.in(session.request(1)).send_each(one_per_group(10)).value());
  check_failure(queue.in(session.request(2)).erase(held).value());
}

TEST_CASE("schedules fire once in each part of a queue, also after a peer has failed (S79, S84)") {
  SpreadSimCluster cluster;
  cluster.start_first(3);
  const Queue queue = cluster.node(0).create_queue("jobs", spread_over(3)).value();
  std::multiset<std::string> expected;
  for (const Message& message : one_per_group(9)) {
    expected.insert(message.body);
    REQUIRE(
        queue.put_schedule("report" + message.body,
                           {.specification = "every 20s", .body = message.body, .message = message.options}));
  }
  CHECK(queue.receive().value().empty());
  for (const bool has_failure : {false, true}) {
    if (has_failure) cluster.kill(1);
    cluster.scheduler().run_for(23s);
    std::multiset<std::string> bodies;
    std::vector<MessageId> ids;
    for (auto got = queue.receive().value(); !got.empty(); got = queue.receive().value()) {
      bodies.emplace(got[0].body());
      ids.push_back(got[0].id());
      REQUIRE(queue.erase(got[0].receipt()));
    }
    CHECK(bodies == expected);
    CHECK(parts_among(ids) == 3);
  }
}

TEST_CASE("the cluster's status shows the load of a shard while it lasts") {
  SpreadSimCluster cluster;
  Node& leader = cluster.start_first(3);
  const Queue queue = leader.create_queue("jobs", spread_over(1)).value();
  const auto load = [&] { return leader.cluster_status().value().shards.at(0).operations_per_second; };
  for (int round = 0; round < 12; ++round) {
    send_all(queue, one_per_group(50));
    cluster.scheduler().run_for(500ms);
  }
  CHECK(load() >= 70);
  CHECK(load() <= 130);
  cluster.scheduler().run_for(10s);
  CHECK(load() == 0);
}

TEST_CASE("the cluster's status shows a move from its start to its end (S84)") {
  SpreadSimCluster cluster;
  Node& leader = cluster.start_first(3);
  REQUIRE(leader.create_queue("jobs", spread_over(2)));
  REQUIRE(leader.add_peer(SpreadSimCluster::address(3), {.votes = false, .holds_shards = true}));
  REQUIRE(cluster.admit(3));
  REQUIRE(cluster.start(3));
  ClusterStatus status;
  const auto run_until = [&](const auto& condition) {
    for (int i = 0; i < 600; ++i) {
      status = leader.cluster_status().value();
      if (condition()) return true;
      cluster.scheduler().run_for(100ms);
    }
    return false;
  };
  REQUIRE(run_until([&] { return std::ranges::any_of(status.shards, &ShardSummary::is_moving); }));
  CHECK_FALSE(status.is_settled());
  const auto replicas = std::ranges::find_if(status.shards, &ShardSummary::is_moving)->replicas;
  REQUIRE(replicas.size() == 4);
  CHECK(std::ranges::count(replicas, ReplicaStage::leaving, &ReplicaSummary::stage) == 1);
  CHECK(replicas.back().stage == ReplicaStage::joining);
  CHECK(replicas.back().peer == 4);

  REQUIRE(run_until([&] { return status.is_settled(); }));
  CHECK(replicas_on(status, 4) > 0);
  for (const ShardSummary& shard : status.shards) CHECK(shard.replicas.size() == 3);
}

}  // namespace
}  // namespace peerq::test
