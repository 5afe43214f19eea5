// A snapshot that a follower has begun to receive, and then no longer needs.
#include <utility>
#include <variant>

#include "sim/scenario.hpp"

namespace peerq::test {

TEST_CASE("a follower that catches up from the log abandons the snapshot it was receiving") {
  SimRig rig;
  const Queue queue = rig.create("orders");
  const auto problem_after_a_while = [&] {
    rig.run_for(1s);
    return rig.row(rig.follower).problem;
  };

  // One heartbeat becomes an offer that reaches just beyond the log. No chunk ever arrives.
  bool is_offered = false;
  rig.set_links({.alter = [&](std::size_t to, port::PeerEnvelope& word) {
    const auto* message = std::get_if<port::PeerMessage>(&word.what);
    if (to != rig.follower || word.shard != data_shard || message == nullptr ||
        std::exchange(is_offered, true))
      return;
    port::SnapshotOffer offer{.stream = 1, .term = message->term, .meta = {}};
    offer.meta.index = LogIndex(rig.progress(rig.first, data_shard).last.value + 5);
    word.what = std::move(offer);
  }});
  rig.drop_messages([](std::size_t, std::size_t, const port::PeerEnvelope& word) {
    return std::holds_alternative<port::SnapshotChunk>(word.what);
  });
  REQUIRE(problem_after_a_while() == PeerProblem::receiving_snapshot);

  for (int i = 0; i < 10; ++i) REQUIRE(queue.send("one"));
  CHECK(problem_after_a_while() == PeerProblem::none);
}

}  // namespace peerq::test
