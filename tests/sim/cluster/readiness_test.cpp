// A restarted or new peer is ready only when it has caught up, in virtual time.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstdint>
#include <string>

#include "integration/spread/spread.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// Three peers and a spare machine, with the queues "shared" and "spread". Peer 0 leads the root.
struct ProbedCluster {
  explicit ProbedCluster(std::uint32_t shards = 1) {
    for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
    REQUIRE(cluster.leader());
    REQUIRE(admin().create_queue("shared"));
    REQUIRE(admin().create_queue("spread", spread_over(shards)));
    REQUIRE(admin().transfer_leadership(1));
    for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(becomes_ready(peer, 3s));
  }
  Node& admin() { return cluster.node(0); }
  Queue queue(const char* name) { return admin().open_queue(name).value(); }
  bool is_ready(std::size_t peer) { return cluster.node(peer).readiness().ready; }
  bool becomes_ready(std::size_t peer, std::chrono::seconds time) {
    for (Milliseconds waited{0}; waited < time && !is_ready(peer); waited += 20ms)
      cluster.scheduler().run_for(20ms);
    return is_ready(peer);
  }

  testkit::SimCluster cluster{{.peers = 4, .founders = 3, .full_stack = true, .spread = true}};
};

TEST_CASE("readiness says for how long a peer has had no quorum, not counting the idle time before") {
  ProbedCluster test;
  const std::size_t survivor = GENERATE(0U, 1U);  // the leader, or a follower
  test.cluster.scheduler().run_for(60s);
  CHECK_FALSE(test.cluster.node(survivor).readiness().without_quorum.has_value());
  test.cluster.kill(1 - survivor);
  test.cluster.kill(2);
  test.cluster.scheduler().run_for(10s);
  const Milliseconds outage = test.cluster.node(survivor).readiness().without_quorum.value_or(0ms);
  CHECK(outage >= 7s);
  CHECK(outage <= 10s);

  REQUIRE(test.cluster.start(2));
  REQUIRE(test.becomes_ready(survivor, 10s));
  CHECK_FALSE(test.cluster.node(survivor).readiness().without_quorum.has_value());
}

TEST_CASE("a restarted peer is ready when it has caught up, so the next restart stalls nothing", "[heavy]") {
  ProbedCluster test;
  const Queue queue = test.queue(GENERATE("shared", "spread"));
  REQUIRE(test.cluster.close(2));
  const std::string body(100'000, 'x');
  for (int i = 0; i < 30; ++i) REQUIRE(queue.send(body));
  test.cluster.set_rate(2, 500'000);
  REQUIRE(test.cluster.start(2));
  CHECK_FALSE(test.becomes_ready(2, 5s));
  REQUIRE(test.becomes_ready(2, 4s));

  REQUIRE(test.cluster.close(1));
  CHECK(queue.send("at once", {.timeout = 1s}));
}

TEST_CASE("a peer becomes ready under load, and stays ready when it falls behind", "[heavy]") {
  ProbedCluster test;
  const Queue shared = test.queue("shared");
  const Queue spread = test.queue("spread");
  const auto send_both = [&](std::size_t bytes) {
    REQUIRE(shared.send(std::string(bytes, 'x')));
    REQUIRE(spread.send(std::string(bytes, 'x')));
    test.cluster.scheduler().run_for(20ms);
  };
  test.cluster.kill(2);
  REQUIRE(test.cluster.start(2));
  for (int i = 0; i < 100 && !test.is_ready(2); ++i) send_both(10);
  REQUIRE(test.is_ready(2));

  test.cluster.set_rate(2, 500'000);
  int unready = 0;
  for (int i = 0; i < 100; ++i) {
    send_both(i < 40 ? 8'000 : 4'000);
    unready += test.is_ready(2) ? 0 : 1;
  }
  CHECK(unready == 0);
  CHECK(test.admin().cluster_status().value().peers.at(2).lag > 0);
}

TEST_CASE("a shard without a leader delays the readiness of a restarted peer by ten seconds", "[heavy]") {
  ProbedCluster test;
  test.cluster.drop_messages([](std::size_t, std::size_t, const port::PeerEnvelope& message) {
    return message.sender != ReplicaId();
  });
  REQUIRE(test.cluster.close(2));
  REQUIRE(test.cluster.start(2));
  CHECK_FALSE(test.becomes_ready(2, 9s));
  CHECK(test.cluster.node(2).readiness().reason.starts_with("catching up"));
  CHECK(test.is_ready(1));
  CHECK(test.becomes_ready(2, 2s));
}

TEST_CASE("a peer that replaces another is ready when it has that peer's replicas", "[heavy]") {
  ProbedCluster test(3);
  test.cluster.lose(2);
  REQUIRE(test.admin().replace_peer(3, testkit::SimCluster::address(3)));
  REQUIRE(test.cluster.start(3));
  REQUIRE(test.cluster.admit(3));
  REQUIRE(test.becomes_ready(3, 20s));
  const ClusterStatus status = test.admin().cluster_status().value();
  REQUIRE(status.shards.size() == 3);
  for (const ShardSummary& shard : status.shards) {
    const auto replica = std::ranges::find(shard.replicas, 4U, &ReplicaSummary::peer);
    REQUIRE(replica != shard.replicas.end());
    CHECK(replica->lag_bytes.value_or(1) < 1'000);
  }
  test.cluster.kill(1);
  CHECK(send_all(test.queue("spread"), one_per_group(20)).size() == 20);
}

TEST_CASE("the first peer of a cluster is ready alone, and the next one when it has joined") {
  testkit::SimCluster cluster({.peers = 2, .founders = 1, .full_stack = true, .spread = true});
  REQUIRE(cluster.start(0));
  cluster.scheduler().run_for(1s);
  CHECK(cluster.node(0).readiness().ready);
  REQUIRE(cluster.node(0).add_peer(testkit::SimCluster::address(1)));
  REQUIRE(cluster.start(1));
  CHECK_FALSE(cluster.node(1).readiness().ready);
  REQUIRE(cluster.admit(1));
  cluster.scheduler().run_for(3s);
  CHECK(cluster.node(1).readiness().ready);
}

}  // namespace
}  // namespace peerq::test
