// Follows the manual's advice for clusters that are stuck (docs/manual/cluster/cluster.md and
// docs/manual/node/recovery.md).

#include <cstddef>
#include <cstdint>

#include "sim/spread/dead_shard.hpp"

namespace peerq::test {
namespace {

void stop_replica_of_hit(DeadShard& rig, std::size_t peer, errc why) {
  const auto replica = rig.local_node(peer).find(ShardId(rig.shard));
  replica.runner->stop_shard(data_shard, Error(why, "by a test"));
}

}  // namespace

TEST_CASE("remedy: a change that waits for a voter goes on once that is removed or replaced") {
  DeadShard rig;
  rig.lose(rig.voter);
  rig.add_and_join(5);
  rig.run_for(5s);
  REQUIRE_FALSE(rig.status().is_settled());

  const bool is_replaced = GENERATE(false, true);
  if (is_replaced) {
    REQUIRE(rig.node(0).replace_peer(rig.voter + 1, rig.address(6)));
    rig.join(6);
  } else {
    REQUIRE(rig.node(0).remove_peer(rig.voter + 1));
  }
  REQUIRE(rig.poll_until([&] { return rig.status().is_settled() && rig.is_ready(5); }));
  CHECK(rig.voter_ids().size() == (is_replaced ? 4 : 3));
}

TEST_CASE("remedy: a shard with mostly corrupt replicas is recovered once their peers are stopped") {
  DeadShard rig;
  for (const std::size_t peer : {rig.voter, rig.learner}) stop_replica_of_hit(rig, peer, errc::corrupt);
  rig.run_for(5s);
  CHECK(rig.node(0).recover_shard(rig.shard).error() == errc::invalid_argument);

  rig.kill_majority();
  REQUIRE(rig.node(0).recover_shard(rig.shard));
  for (const std::size_t peer : {rig.voter, rig.learner}) REQUIRE(rig.start(peer));
  CHECK(rig.poll_until([&] { return rig.is_whole(); }));
  CHECK(rig.counts("hit").ready == 10);
}

TEST_CASE("remedy: of several surviving replicas, a shard is recovered from the chosen one") {
  DeadShard rig;
  REQUIRE(rig.node(0).configure_shards({.replicas = 5}));
  REQUIRE(rig.poll_until([&] {
    const ClusterStatus status = rig.status();
    return status.is_settled() && status.shards.at(2).replicas.size() == 5;
  }));
  rig.kill(rig.survivor);
  rig.kill_majority();
  const std::uint64_t chosen = GENERATE(1U, 2U);
  CHECK(rig.node(0).recover_shard(rig.shard, {.survivor = chosen}).value().survivor == chosen);
  CHECK(rig.counts("hit").ready == 10);
}

TEST_CASE("remedy: the successors of a dead shard's peers are ready once it is recovered (R42)") {
  DeadShard rig;
  rig.kill_majority();
  rig.replace_majority();
  const auto is_ready = [&] { return rig.is_ready(5); };
  CHECK_FALSE(rig.poll_until(is_ready, 500ms, 30s));
  REQUIRE(rig.node(0).recover_shard(rig.shard));
  CHECK(rig.poll_until(is_ready));
}

TEST_CASE("a peer that restarts without a replica's folder is ready when the replica is replaced (R42)") {
  DeadShard rig;
  const auto lost = rig.local_node(rig.voter).find(ShardId(rig.shard)).name;
  rig.kill(rig.voter);
  rig.lose_replica(rig.voter, lost);
  REQUIRE(rig.start(rig.voter));
  const auto is_ready = [&] { return rig.is_ready(rig.voter); };
  REQUIRE(rig.run_until(is_ready));
  rig.kill(rig.learner);
  CHECK(rig.queue("hit").send("after").error() == errc::ok);
}

}  // namespace peerq::test
