#pragma once
// The rig for instances with `auto_join`, which find their cluster by themselves.

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>

#include "harness/sim/deployment/instances.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {

class InstancesRig : public SimInstances {
 public:
  /// Starts no instance.
  using SimInstances::SimInstances;
  /// Lets the first `started` of `count` instances form their cluster.
  InstancesRig(std::uint64_t seed, std::size_t count, std::size_t started) : SimInstances(seed, count) {
    settle(started);
  }

  void start_founders() {
    for (std::size_t i = 0; i < listed; ++i) start(i);
  }
  /// Starts the instance with only this address in its `peers`.
  void start_through(std::size_t instance, const std::string& address) {
    options(instance).peers = {address};
    start(instance);
  }
  void kill_and_restart(std::size_t instance) {
    kill(instance);
    start(instance);
  }
  void restart_empty(std::size_t instance) {
    wipe(instance);
    start(instance);
  }
  /// Starts the first `count` instances, and runs until they are settled.
  void settle(std::size_t count) {
    for (std::size_t i = 0; i < count; ++i) start(i);
    if (!run_until([&] { return are_settled(count); })) FAIL(describe());
  }
  /// Creates the spread queue "events", with `messages` in as many groups.
  Queue store_events(std::uint32_t replicas_per_peer, std::uint32_t partitions, int messages) {
    REQUIRE(node(0)->configure_shards({.replicas_per_peer = replicas_per_peer}));
    Queue events = node(0)->create_queue("events", spread_over(partitions)).value();
    for (const Message& one : one_per_group(messages)) REQUIRE(events.send(one.body, one.options));
    return events;
  }

  Queue queue_at(std::size_t instance, const std::string& name) {
    return node(instance)->open_queue(name).value();
  }
  std::uint64_t id(std::size_t instance) const { return identity(instance).value().peer.value; }
  bool serves(std::size_t instance) const { return node(instance) != nullptr && is_ready(instance); }
  /// How many of the three instances from `first` on serve.
  std::size_t count_serving(std::size_t first = 0) const {
    std::size_t count = 0;
    for (std::size_t i = first; i < first + listed; ++i) count += serves(i) ? 1U : 0U;
    return count;
  }
  /// Whether the first `count` instances serve and are exactly the members, and nothing moves.
  bool are_settled(std::size_t count) const {
    std::set<std::uint64_t> ids;
    for (std::size_t i = 0; i < count; ++i) {
      if (!serves(i)) return false;
      ids.insert(id(i));
    }
    const auto status = node(0)->cluster_status();
    return status && status->is_settled() && member_ids(*status) == ids;
  }
  static std::set<std::uint64_t> member_ids(const ClusterStatus& status) {
    std::set<std::uint64_t> ids;
    for (const PeerStatus& peer : status.peers) ids.insert(peer.id);
    return ids;
  }
};

}  // namespace peerq::test
