// The number of connections that recovery opens. Each one costs a TLS handshake in a real cluster.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "node/loop/local_node.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

TEST_CASE("peers do not redial while their shards have no leader, and still find the new ones") {
  using namespace std::chrono_literals;
  constexpr std::size_t shards = 4;
  constexpr std::size_t replicas = 3;
  const std::size_t peers = GENERATE(3U, 4U);  // with four peers, one has no replica of a given shard
  CAPTURE(peers);
  std::size_t sent = 0;
  testkit::SimCluster cluster({.peers = peers, .full_stack = true, .spread = true});
  for (std::size_t peer = 0; peer < peers; ++peer) REQUIRE(cluster.start(peer));
  cluster.scheduler().run_for(2s);
  std::vector<Queue> queues;
  for (std::size_t shard = 0; shard < shards; ++shard) {
    const std::string name = std::to_string(shard);
    REQUIRE(cluster.node(0).create_queue(name, {.placement = QueuePlacement::spread}));
    for (std::size_t peer = 0; peer < peers; ++peer) {
      queues.push_back(cluster.node(peer).open_queue(name).value());
      REQUIRE(queues.back().send("before"));
    }
  }
  REQUIRE(cluster.node(0).cluster_status().value().shards.size() == shards);

  const std::uint64_t before = cluster.accepted_connections();
  cluster.drop_messages([](std::size_t, std::size_t, const port::PeerEnvelope& message) {
    return !node::is_root_message(message);
  });
  cluster.scheduler().run_for(2s);
  for (const Queue& queue : queues)
    queue.send_async("during", {.timeout = 60s},
                     [&sent](const Result<Sent>& result) { sent += result ? 1 : 0; });
  cluster.scheduler().run_for(2s);
  const std::uint64_t settled = cluster.accepted_connections();
  CHECK(settled - before <= shards * peers * replicas);
  cluster.scheduler().run_for(6s);
  CHECK(cluster.accepted_connections() == settled);
  CHECK(sent == 0);

  cluster.drop_messages({});
  cluster.scheduler().run_for(3s);
  CHECK(sent == queues.size());
  CHECK(cluster.accepted_connections() - settled <= shards * peers);
}

TEST_CASE("a peer connects once for each new shard that another peer leads") {
  using namespace std::chrono_literals;
  constexpr std::size_t shards = 8;
  testkit::SimCluster cluster({.full_stack = true, .spread = true});
  for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
  cluster.scheduler().run_for(2s);
  REQUIRE(cluster.node(0).configure_shards({.replicas_per_peer = shards}));
  const std::uint64_t before = cluster.accepted_connections();
  REQUIRE(cluster.node(0).create_queue("jobs", {.partitions = shards, .placement = QueuePlacement::spread}));
  for (const auto pause : {0s, 3s}) {  // a leader that is not the preferred one would be replaced meanwhile
    cluster.scheduler().run_for(pause);
    for (std::size_t peer = 0; peer < 3; ++peer)
      REQUIRE(cluster.node(peer).open_queue("jobs").value().purge());
  }
  CHECK(cluster.accepted_connections() - before == 2 * shards);
}

TEST_CASE("a restarted preferred leader waits for its replica, if it has one, and then asks the others") {
  using namespace std::chrono_literals;
  const bool has_replica = GENERATE(true, false);
  CAPTURE(has_replica);
  testkit::SimCluster cluster({.full_stack = true, .spread = true});
  for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
  cluster.scheduler().run_for(2s);
  REQUIRE(cluster.node(0).create_queue("jobs", {.placement = QueuePlacement::spread}));
  cluster.scheduler().run_for(2s);
  const std::size_t peer = cluster.node(0).cluster_status().value().shards.at(0).leader - 1;
  cluster.kill(peer);
  cluster.scheduler().run_for(2s);
  if (!has_replica) cluster.lose_replica(peer, cluster.replicas(peer).at(0));
  cluster.drop_messages([peer](std::size_t, std::size_t to, const port::PeerEnvelope& message) {
    return to == peer && !node::is_root_message(message);
  });
  REQUIRE(cluster.start(peer));
  cluster.scheduler().run_for(1s);

  bool is_sent = false;
  cluster.node(peer).open_queue("jobs").value().send_async(
      "job", {.timeout = 60s}, [&is_sent](const Result<Sent>& result) { is_sent = result.has_value(); });
  cluster.scheduler().run_for(1s);
  CHECK(is_sent == !has_replica);
  cluster.scheduler().run_for(4s);
  CHECK(is_sent);
}

}  // namespace peerq::test
