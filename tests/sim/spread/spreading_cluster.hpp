#pragma once
// A simulated cluster with a queue "q" that is spread while it is in use (S86).

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "sim/scenario.hpp"

namespace peerq::test {

/// Three peers with room for four shards.
struct SpreadingCluster : SimRig {
  explicit SpreadingCluster(const QueueOptions& options = {}, std::uint64_t seed = 1)
      : SimRig({.seed = seed, .full_stack = true, .spread = true}) {
    run_for(2s);
    REQUIRE(leading().configure_shards({.replicas_per_peer = 4}));
    create("q", options);
  }

  SpreadStatus spreading() { return leading().describe_queue("q").value().spreading.value(); }

  void await(SpreadStage stage) {
    REQUIRE(poll_until([&] { return spreading().stage >= stage; }, 20ms));
  }
  void spread(SpreadStage until, const SpreadOptions& options = {}) {
    leading().spread_queue("q", options).value();
    await(until);
  }
};

/// The stage of the queue that is being spread, as the peer's catalog has it. It lets no time pass.
inline SpreadStage stage_at(SimRig& rig, std::size_t peer) {
  const auto catalog = rig.local_node(peer).catalog();
  return catalog->spreading.empty() ? SpreadStage::complete : catalog->spreading.begin()->second.stage;
}

/// The bodies of each group, in the order of their delivery. It stops when the queue has no message.
inline std::map<std::string, std::vector<std::string>> drain_groups(const Queue& queue) {
  std::map<std::string, std::vector<std::string>> groups;
  for (int empty = 0; queue.statistics().value().ready != 0 && empty < 5;) {
    const auto got = queue.receive({.max_messages = 100, .wait = 2s}).value();
    empty += got.empty() ? 1 : 0;
    for (const Delivery& delivery : got)
      groups[std::string(delivery.group_id())].emplace_back(delivery.body());
    if (!got.empty()) REQUIRE(all_succeeded(queue.erase(got)));
  }
  return groups;
}

}  // namespace peerq::test
