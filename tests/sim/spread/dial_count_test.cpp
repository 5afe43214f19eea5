// The number of connections that recovery opens. Each one costs a TLS handshake in a real cluster.
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "node/loop/local_node.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {

TEST_CASE("peers do not redial while their shards have no leader, and still find the new ones") {
  constexpr std::size_t shards = 4;
  constexpr std::size_t replicas = 3;
  const std::size_t peers = GENERATE(3U, 4U);  // with four peers, one has no replica of a given shard
  CAPTURE(peers);
  SimRig rig({.peers = peers, .full_stack = true, .spread = true});
  rig.run_for(2s);
  std::vector<Queue> queues;
  for (std::size_t shard = 0; shard < shards; ++shard) {
    const std::string name = std::to_string(shard);
    REQUIRE(rig.node(0).create_queue(name, {.placement = QueuePlacement::spread}));
    for (std::size_t peer = 0; peer < peers; ++peer) {
      queues.push_back(rig.queue_at(peer, name));
      REQUIRE(queues.back().send("before"));
    }
  }
  REQUIRE(rig.status_at(0).shards.size() == shards);

  const std::uint64_t before = rig.accepted_connections();
  rig.drop_messages([](std::size_t, std::size_t, const port::PeerEnvelope& message) {
    return !node::is_root_message(message);
  });
  rig.run_for(2s);
  const Outcomes outcomes;
  for (const Queue& queue : queues) queue.send_async("during", {.timeout = 60s}, outcomes);
  rig.run_for(2s);
  const std::uint64_t settled = rig.accepted_connections();
  CHECK(settled - before <= shards * peers * replicas);
  rig.run_for(6s);
  CHECK(rig.accepted_connections() == settled);
  CHECK(outcomes.codes().empty());

  rig.drop_messages({});
  rig.run_for(3s);
  CHECK(outcomes.codes() == std::vector(queues.size(), errc::ok));
  CHECK(rig.accepted_connections() - settled <= shards * peers);
}

TEST_CASE("a peer connects once for each new shard that another peer leads") {
  constexpr std::size_t shards = 8;
  SimRig rig({.full_stack = true, .spread = true});
  rig.run_for(2s);
  REQUIRE(rig.node(0).configure_shards({.replicas_per_peer = shards}));
  const std::uint64_t before = rig.accepted_connections();
  REQUIRE(rig.node(0).create_queue("jobs", {.partitions = shards, .placement = QueuePlacement::spread}));
  for (const auto pause : {0s, 3s}) {  // a leader that is not the preferred one would be replaced meanwhile
    rig.run_for(pause);
    for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(rig.queue_at(peer, "jobs").purge());
  }
  CHECK(rig.accepted_connections() - before == 2 * shards);
}

TEST_CASE("a restarted preferred leader waits for its replica, if it has one, and then asks the others") {
  const bool has_replica = GENERATE(true, false);
  CAPTURE(has_replica);
  SimRig rig({.full_stack = true, .spread = true});
  rig.run_for(2s);
  REQUIRE(rig.node(0).create_queue("jobs", {.placement = QueuePlacement::spread}));
  rig.run_for(2s);
  const std::size_t peer = rig.shard_leader(0);
  rig.kill(peer);
  rig.run_for(2s);
  if (!has_replica) rig.lose_replica(peer, rig.replicas(peer).at(0));
  rig.drop_messages([peer](std::size_t, std::size_t to, const port::PeerEnvelope& message) {
    return to == peer && !node::is_root_message(message);
  });
  REQUIRE(rig.start(peer));
  rig.run_for(1s);

  const Outcomes outcomes;
  rig.queue_at(peer, "jobs").send_async("job", {.timeout = 60s}, outcomes);
  rig.run_for(1s);
  CHECK(outcomes.codes().empty() == has_replica);
  rig.run_for(4s);
  CHECK(outcomes.codes() == std::vector{errc::ok});
}

}  // namespace peerq::test
