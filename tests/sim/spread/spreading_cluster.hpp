#pragma once
// A simulated cluster with a queue "q" that is spread while it is in use (S86).

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "harness/sim/one_peer.hpp"
#include "integration/spread/spread.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

/// Three peers with room for four shards. "admin" is an administrator.
struct SpreadingCluster {
  static constexpr std::uint32_t shards = 4;

  explicit SpreadingCluster(const QueueOptions& options = {}, std::uint64_t seed = 1)
      : cluster({.seed = seed, .full_stack = true, .spread = true}) {
    for (std::size_t peer = 0; peer < cluster.size(); ++peer) REQUIRE(cluster.start(peer));
    run_for(std::chrono::seconds(2));
    REQUIRE(node().configure_shards({.replicas_per_peer = shards}));
    REQUIRE(node().add_user("admin", {.administrator = true}));
    REQUIRE(node().create_queue("q", options));
  }

  Node& node() { return cluster.node(cluster.leader().value()); }
  Queue queue() { return node().open_queue("q").value(); }
  Client connect() { return cluster.connect("admin", {0, 1, 2}).value(); }
  void run_for(std::chrono::nanoseconds time) { cluster.scheduler().run_for(time); }
  SpreadStatus status() { return node().describe_queue("q").value().spreading.value(); }

  /// The stage as the peer's catalog has it, without letting time pass.
  SpreadStage stage_at(std::size_t peer) {
    const auto catalog = service_of(cluster, peer)->local_node().catalog();
    return catalog->spreading.empty() ? SpreadStage::complete : catalog->spreading.begin()->second.stage;
  }
  void await(SpreadStage stage, std::chrono::seconds patience = std::chrono::seconds(20)) {
    const SteadyTime until = cluster.scheduler().now() + patience;
    while (status().stage < stage && cluster.scheduler().now() < until)
      run_for(std::chrono::milliseconds(20));
    REQUIRE(status().stage >= stage);
  }
  void spread(SpreadStage until, const SpreadOptions& options = {}) {
    const auto started = node().spread_queue("q", options);
    REQUIRE(started.error().text() == Error().text());
    await(until);
  }

  testkit::SimCluster cluster;
};

/// The bodies of each group, in the order of their delivery. It stops when the queue has no message.
inline std::map<std::string, std::vector<std::string>> drain_groups(const Queue& queue) {
  std::map<std::string, std::vector<std::string>> groups;
  for (int empty = 0; queue.statistics().value().ready != 0 && empty < 5;) {
    const auto got = queue.receive({.max_messages = 100, .wait = std::chrono::seconds(2)}).value();
    empty += got.empty() ? 1 : 0;
    for (const Delivery& delivery : got)
      groups[std::string(delivery.group_id())].emplace_back(delivery.body());
    if (!got.empty()) REQUIRE(all_succeeded(queue.erase(got)));
  }
  return groups;
}

}  // namespace peerq::test
