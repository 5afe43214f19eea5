// Follows the manual's advice for clusters that are stuck (docs/manual/cluster/cluster.md and
// docs/manual/node/recovery.md).

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>

#include "harness/sim/one_peer.hpp"
#include "sim/spread/dead_shard.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

void stop_replica_of_hit(DeadShard& test, std::size_t peer, errc why) {
  const auto replica = service_of(test.cluster, peer)->local_node().find(ShardId(test.shard));
  replica.runner->stop_shard(data_shard, Error(why, "by a test"));
}

}  // namespace

TEST_CASE("remedy: a change that waits for a voter goes on once that is removed or replaced") {
  DeadShard test;
  test.cluster.lose(test.voter);
  REQUIRE(test.admin().add_peer(DeadShard::address(5)));
  REQUIRE(test.cluster.start(5));
  REQUIRE(test.cluster.admit(5));
  test.cluster.scheduler().run_for(5s);
  REQUIRE_FALSE(test.status().is_settled());

  const bool is_replaced = GENERATE(false, true);
  if (is_replaced) {
    REQUIRE(test.admin().replace_peer(test.voter + 1, DeadShard::address(6)));
    REQUIRE(test.cluster.start(6));
    REQUIRE(test.cluster.admit(6));
  } else {
    REQUIRE(test.admin().remove_peer(test.voter + 1));
  }
  REQUIRE(test.soon([&] { return test.status().is_settled() && test.cluster.node(5).readiness().ready; }));
  CHECK(std::ranges::count(test.status().peers, true, &PeerStatus::votes) == (is_replaced ? 4 : 3));
}

TEST_CASE("remedy: a shard with mostly corrupt replicas is recovered once their peers are stopped") {
  DeadShard test;
  for (const std::size_t peer : {test.voter, test.learner}) stop_replica_of_hit(test, peer, errc::corrupt);
  test.cluster.scheduler().run_for(5s);
  CHECK(test.admin().recover_shard(test.shard).error() == errc::invalid_argument);

  test.kill_majority();
  REQUIRE(test.admin().recover_shard(test.shard));
  for (const std::size_t peer : {test.voter, test.learner}) REQUIRE(test.cluster.start(peer));
  CHECK(test.soon([&] { return test.is_whole(); }));
  CHECK(test.queue("hit").statistics().value().ready == 10);
}

TEST_CASE("remedy: of several surviving replicas, a shard is recovered from the chosen one") {
  DeadShard test;
  REQUIRE(test.admin().configure_shards({.replicas = 5}));
  REQUIRE(test.soon([&] {
    const ClusterStatus status = test.status();
    return status.is_settled() && status.shards.at(2).replicas.size() == 5;
  }));
  test.cluster.kill(test.survivor);
  test.kill_majority();
  const std::uint64_t chosen = GENERATE(1U, 2U);
  CHECK(test.admin().recover_shard(test.shard, {.survivor = chosen}).value().survivor == chosen);
  CHECK(test.queue("hit").statistics().value().ready == 10);
}

TEST_CASE("remedy: the successors of a dead shard's peers are ready once it is recovered (R42)") {
  DeadShard test;
  test.kill_majority();
  test.replace_majority();
  const auto is_ready = [&] { return test.cluster.node(5).readiness().ready; };
  CHECK_FALSE(test.soon(is_ready));
  REQUIRE(test.admin().recover_shard(test.shard));
  CHECK(test.soon(is_ready));
}

TEST_CASE("a peer that restarts without a replica's folder is ready when the replica is replaced (R42)") {
  DeadShard test;
  const auto lost = service_of(test.cluster, test.voter)->local_node().find(ShardId(test.shard)).name;
  test.cluster.kill(test.voter);
  test.cluster.lose_replica(test.voter, lost);
  REQUIRE(test.cluster.start(test.voter));
  const auto is_ready = [&] { return test.cluster.node(test.voter).readiness().ready; };
  REQUIRE(test.cluster.scheduler().run_until(is_ready, test.cluster.scheduler().now() + 30s));
  test.cluster.kill(test.learner);
  CHECK(test.queue("hit").send("after").error() == errc::ok);
}

}  // namespace peerq::test
