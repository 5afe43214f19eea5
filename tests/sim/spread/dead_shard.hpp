#pragma once
// A simulated cluster in which one spread shard can lose its majority.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "sim/scenario.hpp"

namespace peerq::test {

/// Three voters, two learners that hold shards, and two spare machines. The queue "hit" is on the shard of
/// `voter`, `learner` and `survivor`. The other shards keep their majority without the first two.
struct DeadShard : SimRig {
  explicit DeadShard(const QueueOptions& options = {})
      : SimRig({.peers = 7, .founders = 3, .full_stack = true, .spread = true}) {
    for (const std::size_t peer : {learner, survivor})
      add_and_join(peer, {.votes = false, .holds_shards = true});
    REQUIRE(poll_until([&] { return status().is_settled(); }));
    REQUIRE(leading().configure_shards({.replicas_per_peer = 2}));
    create("dead");
    create("healthy", spread_over(1));
    create("other", spread_over(1));
    create("hit", spread_over(1, options));
    const ShardSummary hit = status().shards.at(2);
    shard = hit.id;
    for (const std::size_t peer : {voter, learner, survivor})
      REQUIRE(std::ranges::count(hit.replicas, peer + 1, &ReplicaSummary::peer) == 1);
    make_leader(0);
    ids = send_all(queue("hit"), one_per_group(10));
    run_for(1s);
  }

  void kill_majority() {
    kill(voter);
    kill(learner);
    run_for(2s);
  }
  void replace_majority() {
    REQUIRE(node(0).replace_peer(voter + 1, address(5)));
    REQUIRE(node(0).replace_peer(learner + 1, address(6)));
    for (const std::size_t peer : {5U, 6U}) join(peer);
  }
  /// Whether all shards have a leader and three replicas, and no membership change is pending.
  bool is_whole() {
    const ClusterStatus seen = status();
    return seen.is_settled() && seen.peers.size() == 5 &&
           std::ranges::all_of(seen.shards,
                               [](const auto& one) { return one.leader != 0 && one.replicas.size() == 3; });
  }

  std::uint32_t shard = 0;
  const std::size_t voter = 2;
  const std::size_t learner = 3;
  const std::size_t survivor = 4;
  std::vector<MessageId> ids;
};

}  // namespace peerq::test
