#pragma once
// A simulated cluster in which one spread shard can lose its majority.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "integration/spread/spread.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

/// Three voters, two learners that hold shards, and two spare machines. The queue "hit" is on the shard of
/// `voter`, `learner` and `survivor`. The other shards keep their majority without the first two.
struct DeadShard {
  explicit DeadShard(const QueueOptions& options = {}) {
    for (std::size_t peer = 0; peer < 5; ++peer) REQUIRE(cluster.start(peer));
    REQUIRE(cluster.leader());
    for (const std::size_t peer : {3U, 4U}) {
      REQUIRE(admin().add_peer(address(peer), {.votes = false, .holds_shards = true}));
      REQUIRE(cluster.admit(peer));
    }
    REQUIRE(soon([&] { return status().is_settled(); }));
    REQUIRE(admin().configure_shards({.replicas_per_peer = 2}));
    REQUIRE(admin().create_queue("dead"));
    REQUIRE(admin().create_queue("healthy", spread_over(1)));
    REQUIRE(admin().create_queue("other", spread_over(1)));
    REQUIRE(admin().create_queue("hit", spread_over(1, options)));
    const ShardSummary hit = status().shards.at(2);
    shard = hit.id;
    for (const std::size_t peer : {voter, learner, survivor})
      REQUIRE(std::ranges::count(hit.replicas, peer + 1, &ReplicaSummary::peer) == 1);
    REQUIRE(admin().transfer_leadership(1));
    ids = send_all(queue("hit"), one_per_group(10));
    cluster.scheduler().run_for(std::chrono::seconds(1));
  }

  static std::string address(std::size_t peer) { return testkit::SimCluster::address(peer); }
  Node& admin() { return cluster.node(0); }
  ClusterStatus status() { return admin().cluster_status().value(); }
  Queue queue(const char* name) { return admin().open_queue(name).value(); }

  template <class Condition>
  bool soon(Condition condition) {
    for (int i = 0; i < 60 && !condition(); ++i) cluster.scheduler().run_for(Milliseconds(500));
    return condition();
  }
  void kill_majority() {
    cluster.kill(voter);
    cluster.kill(learner);
    cluster.scheduler().run_for(std::chrono::seconds(2));
  }
  void replace_majority() {
    REQUIRE(admin().replace_peer(voter + 1, address(5)));
    REQUIRE(admin().replace_peer(learner + 1, address(6)));
    for (const std::size_t peer : {5U, 6U}) {
      REQUIRE(cluster.start(peer));
      REQUIRE(cluster.admit(peer));
    }
  }
  /// Whether all shards have a leader and three replicas, and no membership change is pending.
  bool is_whole() {
    const ClusterStatus now = status();
    return now.is_settled() && now.peers.size() == 5 && std::ranges::all_of(now.shards, [](const auto& one) {
             return one.leader != 0 && one.replicas.size() == 3;
           });
  }

  testkit::SimCluster cluster{{.peers = 7, .founders = 3, .full_stack = true, .spread = true}};
  std::uint32_t shard = 0;
  const std::size_t voter = 2;
  const std::size_t learner = 3;
  const std::size_t survivor = 4;
  std::vector<MessageId> ids;
};

}  // namespace peerq::test
