#pragma once
// A simulated cluster with a queue of three parts, for tests that need to know the shard of a message.

#include <algorithm>
#include <cstdint>
#include <map>

#include "sim/scenario.hpp"

namespace peerq::test {

/// Each of three peers leads one part of "q".
struct ThreeParts : SimRig {
  /// The last durable entry of each spread shard.
  using Logs = std::map<std::uint32_t, std::uint64_t>;

  ThreeParts() : SimRig({.full_stack = true, .spread = true}) {
    run_for(2s);
    REQUIRE(leading().configure_shards({.replicas_per_peer = 3}));
    create("q", spread_over(3));
    run_for(2s);
  }

  /// As a follower of the root has them.
  Logs logs() const {
    Logs out;
    for (const port::ReplicaName replica : replicas(follower))
      out[replica.shard.value] = replica_disk(follower, replica)->synced(data_shard).value;
    return out;
  }
  /// The shard that has got the most entries.
  std::uint32_t busiest_since(const Logs& before) const {
    const auto growth = [&](const auto& log) { return log.second - before.at(log.first); };
    const Logs later = logs();
    return std::ranges::max_element(later, {}, growth)->first;
  }
};

}  // namespace peerq::test
