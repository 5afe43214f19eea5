#pragma once
// A simulated cluster with a queue of three parts, for tests that need to know the shard of a message.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>

#include "integration/spread/spread.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

/// Each of three peers leads one part of "q". "admin" is an administrator.
struct ThreeParts {
  /// The last durable entry of each spread shard.
  using Logs = std::map<std::uint32_t, std::uint64_t>;

  ThreeParts() {
    for (std::size_t each = 0; each < 3; ++each) REQUIRE(cluster.start(each));
    run_for(std::chrono::seconds(2));
    peer = cluster.leader().value();
    REQUIRE(node().configure_shards({.replicas_per_peer = 3}));
    REQUIRE(node().add_user("admin", {.administrator = true}));
    REQUIRE(node().create_queue("q", spread_over(3)));
    run_for(std::chrono::seconds(2));
  }

  Node& node() { return cluster.node(peer); }
  Client connect() { return cluster.connect("admin", {peer, (peer + 1) % 3, (peer + 2) % 3}).value(); }
  void run_for(std::chrono::nanoseconds time) { cluster.scheduler().run_for(time); }

  /// As another peer has them.
  Logs logs() const {
    const std::size_t other = (peer + 1) % 3;
    Logs out;
    for (const port::ReplicaName replica : cluster.replicas(other))
      out[replica.shard.value] = cluster.replica_disk(other, replica)->synced(data_shard).value;
    return out;
  }
  /// The shard that has got the most entries.
  std::uint32_t busiest_since(const Logs& before) const {
    const auto growth = [&](const auto& log) { return log.second - before.at(log.first); };
    const Logs after = logs();
    return std::ranges::max_element(after, {}, growth)->first;
  }

  testkit::SimCluster cluster{{.full_stack = true, .spread = true}};
  /// The leader of the catalog, which the tests call.
  std::size_t peer = 0;
};

}  // namespace peerq::test
