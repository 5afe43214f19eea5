// Elections while heartbeats are queued behind a large frame (lib/node/cluster/leader_contact.hpp).
#include <catch2/catch_test_macros.hpp>

#include <memory>
#include <variant>

#include "api/node_state.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// Three peers. No complete frame gets from the leader to the others; the test reports the partial ones.
struct BlockedLeader {
  BlockedLeader() {
    for (std::size_t peer = 0; peer < cluster.size(); ++peer) REQUIRE(cluster.start(peer));
    cluster.scheduler().run_for(2s);
    leader = cluster.leader().value();
    cluster.overhear([this](std::size_t, const port::PeerEnvelope& word) {
      const auto* message = std::get_if<port::PeerMessage>(&word.what);
      if (message != nullptr && std::holds_alternative<port::RequestVote>(message->body)) ++vote_requests;
    });
    cluster.cut(leader, (leader + 1) % 3);
    cluster.cut(leader, (leader + 2) % 3);
  }

  /// Both followers receive `words` from the leader, and a part of the next frame, every 20 ms.
  void trickle(std::chrono::milliseconds time, const std::vector<port::PeerEnvelope>& words = {}) {
    for (; time > 0ms; time -= 20ms) {
      for (const std::size_t follower : {(leader + 1) % 3, (leader + 2) % 3}) {
        auto& listener =
            dynamic_cast<port::PeerListener&>(*detail::Access::state(cluster.node(follower))->service());
        if (!words.empty()) listener.on_messages(PeerId(leader + 1), std::vector(words));
        listener.on_messages(PeerId(leader + 1), {});
      }
      cluster.scheduler().run_for(20ms);
    }
  }

  std::size_t vote_requests = 0;
  testkit::SimCluster cluster;
  std::size_t leader = 0;
};

}  // namespace

TEST_CASE("slow link: no peer campaigns or steps down while a frame from the leader is arriving") {
  BlockedLeader scene;
  scene.trickle(15s);
  CHECK(scene.vote_requests == 0);
  CHECK(scene.cluster.serves(scene.leader));
}

TEST_CASE("slow link: when the leader's bytes stop, the usual timeouts apply") {
  BlockedLeader scene;
  scene.trickle(1s);
  REQUIRE(scene.vote_requests == 0);
  scene.cluster.scheduler().run_for(610ms);
  CHECK(scene.vote_requests > 0);
  CHECK_FALSE(scene.cluster.serves(scene.leader));
}

TEST_CASE("slow link: the bytes of a peer that sends no heartbeats for a shard do not prevent its election") {
  BlockedLeader scene;
  scene.trickle(1s, {{catalog_shard, port::StatusReport{.may_lead = true}}});
  CHECK(scene.vote_requests > 0);
}

}  // namespace peerq::test
