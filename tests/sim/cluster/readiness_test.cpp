// A restarted or new peer is ready only when it has caught up, in virtual time.
#include <algorithm>
#include <cstdint>
#include <string>

#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

/// Three peers and a spare machine, with the queues "shared" and "spread". Peer 0 leads the root.
struct ProbedPeers : SimRig {
  explicit ProbedPeers(std::uint32_t shards = 1)
      : SimRig({.peers = 4, .founders = 3, .full_stack = true, .spread = true}) {
    create("shared");
    create("spread", spread_over(shards));
    make_leader(0);
    for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(becomes_ready(peer, 3s));
  }
  bool becomes_ready(std::size_t peer, Milliseconds limit = patience) {
    return poll_until([&] { return is_ready(peer); }, 20ms, limit);
  }
};

TEST_CASE("readiness says for how long a peer has had no quorum, not counting the idle time before") {
  ProbedPeers rig;
  const std::size_t survivor = GENERATE(0U, 1U);  // the leader, or a follower
  rig.run_for(60s);
  CHECK_FALSE(rig.node(survivor).readiness().without_quorum.has_value());
  rig.kill(1 - survivor);
  rig.kill(2);
  rig.run_for(10s);
  const Milliseconds outage = rig.node(survivor).readiness().without_quorum.value_or(0ms);
  CHECK(outage >= 7s);
  CHECK(outage <= 10s);

  REQUIRE(rig.start(2));
  REQUIRE(rig.becomes_ready(survivor));
  CHECK_FALSE(rig.node(survivor).readiness().without_quorum.has_value());
}

TEST_CASE("a restarted peer is ready when it has caught up, so the next restart stalls nothing", "[heavy]") {
  ProbedPeers rig;
  const Queue queue = rig.queue(GENERATE("shared", "spread"));
  REQUIRE(rig.close(2));
  const std::string body(100'000, 'x');
  for (int i = 0; i < 30; ++i) REQUIRE(queue.send(body));
  rig.set_rate(2, 500'000);
  REQUIRE(rig.start(2));
  CHECK_FALSE(rig.becomes_ready(2, 5s));
  REQUIRE(rig.becomes_ready(2, 4s));

  REQUIRE(rig.close(1));
  CHECK(queue.send("at once", {.timeout = 1s}));
}

TEST_CASE("a peer becomes ready under load, and stays ready when it falls behind", "[heavy]") {
  ProbedPeers rig;
  const Queue shared = rig.queue("shared");
  const Queue spread = rig.queue("spread");
  const auto send_both = [&](std::size_t bytes) {
    REQUIRE(shared.send(std::string(bytes, 'x')));
    REQUIRE(spread.send(std::string(bytes, 'x')));
    rig.run_for(20ms);
  };
  rig.kill_and_restart(2);
  for (int i = 0; i < 100 && !rig.is_ready(2); ++i) send_both(10);
  REQUIRE(rig.is_ready(2));

  rig.set_rate(2, 500'000);
  int unready = 0;
  for (int i = 0; i < 100; ++i) {
    send_both(i < 40 ? 8'000 : 4'000);
    unready += rig.is_ready(2) ? 0 : 1;
  }
  CHECK(unready == 0);
  CHECK(rig.row(2).lag > 0);
}

TEST_CASE("a shard without a leader delays the readiness of a restarted peer by ten seconds", "[heavy]") {
  ProbedPeers rig;
  rig.drop_messages([](std::size_t, std::size_t, const port::PeerEnvelope& message) {
    return message.sender != ReplicaId();
  });
  rig.restart(2);
  CHECK_FALSE(rig.becomes_ready(2, 9s));
  CHECK(rig.node(2).readiness().reason.starts_with("catching up"));
  CHECK(rig.is_ready(1));
  CHECK(rig.becomes_ready(2, 2s));
}

TEST_CASE("a peer that replaces another is ready when it has that peer's replicas", "[heavy]") {
  ProbedPeers rig(3);
  rig.lose(2);
  REQUIRE(rig.leading().replace_peer(3, rig.address(3)));
  rig.join(3);
  REQUIRE(rig.becomes_ready(3));
  const ClusterStatus status = rig.status();
  REQUIRE(status.shards.size() == 3);
  for (const ShardSummary& shard : status.shards) {
    const auto replica = std::ranges::find(shard.replicas, 4U, &ReplicaSummary::peer);
    REQUIRE(replica != shard.replicas.end());
    CHECK(replica->lag_bytes.value_or(1) < 1'000);
  }
  rig.kill(1);
  CHECK(send_all(rig.queue("spread"), one_per_group(20)).size() == 20);
}

TEST_CASE("the first peer of a cluster is ready alone, and the next one when it has joined") {
  SimRig rig(SimRig::stopped, {.peers = 2, .founders = 1, .full_stack = true, .spread = true});
  rig.start_all();
  rig.run_for(1s);
  CHECK(rig.is_ready(0));
  REQUIRE(rig.node(0).add_peer(rig.address(1)));
  REQUIRE(rig.start(1));
  CHECK_FALSE(rig.is_ready(1));
  REQUIRE(rig.admit(1));
  rig.run_for(3s);
  CHECK(rig.is_ready(1));
}

}  // namespace
}  // namespace peerq::test
