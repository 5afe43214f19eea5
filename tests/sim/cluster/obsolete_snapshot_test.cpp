// A snapshot that a follower has begun to receive, and then no longer needs.
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <utility>
#include <variant>

#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

TEST_CASE("a follower that catches up from the log abandons the snapshot it was receiving") {
  testkit::SimCluster cluster;
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) REQUIRE(cluster.start(peer));
  const std::size_t leader = cluster.leader().value();
  const std::size_t follower = (leader + 1) % cluster.size();
  const Queue queue = cluster.node(leader).create_queue("orders").value();
  const auto problem_after_a_while = [&] {
    cluster.scheduler().run_for(std::chrono::seconds(1));
    return cluster.node(leader).cluster_status().value().peers.at(follower).problem;
  };

  // One heartbeat becomes an offer that reaches just beyond the log. No chunk ever arrives.
  bool is_offered = false;
  cluster.set_links({.alter = [&](std::size_t to, port::PeerEnvelope& word) {
    const auto* message = std::get_if<port::PeerMessage>(&word.what);
    if (to != follower || word.shard != data_shard || message == nullptr || std::exchange(is_offered, true))
      return;
    port::SnapshotOffer offer{.stream = 1, .term = message->term, .meta = {}};
    offer.meta.index = LogIndex(cluster.progress(leader, data_shard).last.value + 5);
    word.what = std::move(offer);
  }});
  cluster.drop_messages([](std::size_t, std::size_t, const port::PeerEnvelope& word) {
    return std::holds_alternative<port::SnapshotChunk>(word.what);
  });
  REQUIRE(problem_after_a_while() == PeerProblem::receiving_snapshot);

  for (int i = 0; i < 10; ++i) REQUIRE(queue.send("one"));
  CHECK(problem_after_a_while() == PeerProblem::none);
  cluster.set_links({});
}

}  // namespace peerq::test
