// When a peer without a quorum holds SQS calls back, and when it refuses them.
#include "http/sqs/actions/quorum_gate.hpp"

#include <catch2/catch_test_macros.hpp>
#include <chrono>

namespace peerq::test::sqs_actions {
namespace {

using GateState = peerq::http::sqs::QuorumGate::State;

struct GatedPeer {
  GateState state_at(int ms) {
    return gate.state(std::chrono::steady_clock::time_point(std::chrono::milliseconds(ms)));
  }
  /// Expects a loss of the quorum at `ms` to close the gate three seconds later.
  void check_outage_from(int ms) {
    for (int passed = 0; passed < 3'000; passed += 500) CHECK(state_at(ms + passed) == GateState::electing);
    CHECK(state_at(ms + 3'000) == GateState::closed);
    CHECK(state_at(ms + 3'500) == GateState::closed);
  }

  Readiness readiness{.alive = true, .without_quorum = Milliseconds(0)};
  peerq::http::sqs::QuorumGate gate{[this] { return readiness; }};
};

TEST_CASE("quorum gate: an election is awaited even if no call has seen the last outage end", "[sqs]") {
  GatedPeer peer;
  peer.check_outage_from(0);
  peer.check_outage_from(60'000);
}

TEST_CASE("quorum gate: the first call of a long outage does not wait", "[sqs]") {
  GatedPeer peer;
  peer.readiness.without_quorum = Milliseconds(2'999);
  CHECK(peer.state_at(0) == GateState::electing);
  peer.readiness.without_quorum = Milliseconds(3'000);
  CHECK(peer.state_at(60'000) == GateState::closed);
}

TEST_CASE("quorum gate: a full disk neither closes it nor keeps it open", "[sqs]") {
  GatedPeer peer;
  peer.check_outage_from(0);
  peer.readiness = {.alive = true, .reason = "no disk space: the disk or max_disk_bytes is full"};
  CHECK(peer.state_at(3'600) == GateState::open);
  peer.readiness.without_quorum = Milliseconds(0);
  peer.check_outage_from(3'700);
}

}  // namespace
}  // namespace peerq::test::sqs_actions
