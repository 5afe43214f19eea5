#pragma once
// A service whose simulated instances embed a cluster, and the platform that starts and stops them.

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "harness/sim/deployment/deployment_checks.hpp"
#include "sim/deployment/instances_rig.hpp"

namespace peerq::test {

/// While time passes in `await`, the newest ready instance sends numbered messages to every queue.
class DeployedService : public InstancesRig {
 public:
  /// Starts the three initial members. `count` includes the instances that are started later.
  DeployedService(std::uint64_t seed, std::size_t count) : InstancesRig(seed, count) {
    start_founders();
    for (std::size_t i = 0; i < listed; ++i) await_ready(i);
    add_queue("orders", {});
  }

  void add_queue(const std::string& name, const QueueOptions& queue) {
    REQUIRE(sender().create_queue(name, queue));
    sent_[name] = 0;
  }
  /// Starts an instance with a new name and an empty disk. It lists three running instances if there are that
  /// many, and otherwise also some that have stopped.
  void add(std::size_t instance) {
    std::vector<std::size_t> others;
    for (std::size_t i = instance; i-- > 0;) others.push_back(i);
    std::ranges::stable_partition(others, [this](std::size_t i) { return node(i) != nullptr; });
    options(instance).peers.clear();
    for (std::size_t i = 0; i < listed; ++i) options(instance).peers.push_back(options(others[i]).address);
    start(instance);
  }
  /// Adds the instances together, and waits until they are ready.
  void add_ready(const InstanceSet& added) {
    for (const std::size_t instance : added) add(instance);
    for (const std::size_t instance : added) await_ready(instance);
  }
  void start_ready(std::size_t instance) {
    start(instance);
    await_ready(instance);
  }
  void join_through(std::size_t instance, const char* address = service) {
    start_through(instance, address);
    await_ready(instance);
  }
  void close(std::size_t instance) {
    REQUIRE(node(instance)->close());
    kill(instance);
  }

  /// Returns how long it took until the condition held.
  Milliseconds await(const std::function<bool()>& condition, Milliseconds patience = SimRig::patience) {
    const SteadyTime began = scheduler().now();
    const auto waited = [&] { return std::chrono::duration_cast<Milliseconds>(scheduler().now() - began); };
    while (!condition()) {
      if (waited() > patience) FAIL(describe());
      send();
      run_for(Milliseconds(250));
    }
    return waited();
  }
  Milliseconds await_ready(std::size_t instance) {
    return await([&] { return serves(instance); });
  }
  Milliseconds await_voters(const InstanceSet& expected) {
    return await([&] { return voters() == expected; });
  }
  void pass(Milliseconds time) {
    await([until = scheduler().now() + time, this] { return scheduler().now() >= until; }, 2 * time);
  }

  Node& sender() {
    for (std::size_t i = size(); i-- > 0;) {
      if (serves(i) && !leavers.contains(i)) return *node(i);
    }
    // No instance is ready during an election.
    for (std::size_t i = 0;; ++i) {
      if (node(i) != nullptr && !leavers.contains(i)) return *node(i);
    }
  }
  void make_leader(std::size_t instance) { REQUIRE(sender().transfer_leadership(id(instance))); }
  InstanceSet voters() {
    InstanceSet out;
    for (const PeerStatus& peer : sender().cluster_status().value().peers) {
      if (peer.votes) out.insert(std::stoul(peer.address.substr(std::string("sim://").size())));
    }
    return out;
  }
  /// Every send has succeeded, none to the queue "orders" took 3 s, and all messages are there.
  void check_messages() {
    CHECK(longest_send_.count() < 3'000);
    for (const auto& [name, count] : sent_)
      CHECK(sender().open_queue(name).value().statistics().value().ready == count);
  }

  /// These instances send nothing.
  InstanceSet leavers;

 private:
  void send() {
    for (auto& [name, count] : sent_) {
      const SteadyTime began = scheduler().now();
      const auto queue = sender().open_queue(name);
      const Error error = queue ? queue->send(std::to_string(count++)).error() : queue.error();
      if (error != errc::ok) FAIL(error.text() << "; " << describe());
      if (name != "orders") continue;
      longest_send_ = std::max(longest_send_, std::chrono::ceil<Milliseconds>(scheduler().now() - began));
    }
  }

  std::map<std::string, std::uint64_t> sent_;
  Milliseconds longest_send_{0};
};

}  // namespace peerq::test
