// Elections while heartbeats are queued behind a large frame (lib/node/cluster/leader_contact.hpp).

#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

/// Three peers. No complete frame gets from the leader to the others; the test reports the partial ones.
struct BlockedLeader : SimRig {
  BlockedLeader() {
    run_for(2s);
    overhear([this](std::size_t, const port::PeerEnvelope& word) {
      if (raft_message<port::RequestVote>(word) != nullptr) ++vote_requests;
    });
    cut(first, follower);
    cut(first, third);
  }

  /// Both followers receive `words` from the leader, and a part of the next frame, every 20 ms.
  void trickle(std::chrono::milliseconds time, const std::vector<port::PeerEnvelope>& words = {}) {
    for (; time > 0ms; time -= 20ms) {
      for (const std::size_t peer : {follower, third}) {
        port::PeerListener& listener = *service(peer);
        if (!words.empty()) listener.on_messages(PeerId(first + 1), std::vector(words));
        listener.on_messages(PeerId(first + 1), {});
      }
      run_for(20ms);
    }
  }

  std::size_t vote_requests = 0;
};

}  // namespace

TEST_CASE("slow link: no peer campaigns or steps down while a frame from the leader is arriving") {
  BlockedLeader rig;
  rig.trickle(15s);
  CHECK(rig.vote_requests == 0);
  CHECK(rig.serves(rig.first));
}

TEST_CASE("slow link: when the leader's bytes stop, the usual timeouts apply") {
  BlockedLeader rig;
  rig.trickle(1s);
  REQUIRE(rig.vote_requests == 0);
  rig.run_for(610ms);
  CHECK(rig.vote_requests > 0);
  CHECK_FALSE(rig.serves(rig.first));
}

TEST_CASE("slow link: the bytes of a peer that sends no heartbeats for a shard do not prevent its election") {
  BlockedLeader rig;
  rig.trickle(1s, {{catalog_shard, port::StatusReport{.may_lead = true}}});
  CHECK(rig.vote_requests > 0);
}

}  // namespace peerq::test
