#pragma once
// Runs instances that share one configuration with `auto_join`, in three zones, with no administrator.
//
// A run is a series of episodes. In each, instances start, stop and are cut off at random, while some lose
// their directories or leave, but never more than the cluster can survive. The faults then end, and the
// cluster must come to rest. After the last episode, all instances close at once and return. The majority of
// a shard then starts without its volumes, which are put back later. Then any directory may be lost, and only
// the invariants count.
//
// At the end, every acknowledged message must arrive once. One case is left out: all listed instances lose
// their directories while no other member reaches any of them, which they cannot tell from a first start.

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "harness/sim/cluster_life.hpp"
#include "harness/sim/deployment/deployment_checks.hpp"
#include "harness/sim/deployment/deployment_load.hpp"
#include "harness/sim/deployment/instances.hpp"

namespace peerq::test {

/// As `ClusterLife`. **Thread** one.
class DeploymentLife {
 public:
  /// `peers` instances may join the three initial members.
  DeploymentLife(std::uint64_t seed, std::size_t peers);

  /// Injects or repairs a fault this many times, up to a few seconds apart.
  void run(std::uint64_t steps);
  /// Checks the messages, and then the invariants under the loss of many directories.
  void prove();

  const std::vector<std::string>& violations() const noexcept { return violations_; }
  ClusterFacts facts() const;

 private:
  void begin_episode();
  void choose_leavers();
  void wipe_zone();
  void wipe_victim();
  void start_without_volumes();
  void close_all();
  void take_step();
  void settle();
  void wipe_all_listed(std::size_t witness);

  void start(std::size_t instance);
  void kill(std::size_t instance);
  void wipe(std::size_t instance);
  void cut_both_ways(std::size_t a, std::size_t b);
  void pass_time(Milliseconds time);
  void continue_leave(std::size_t instance);

  std::size_t any_of(const InstanceSet& instances);
  bool has_listed_member_beside(const InstanceSet& lost) const;
  void meet(Sometimes situation) { ++facts_.met[static_cast<std::size_t>(situation)]; }

  SimInstances instances_;
  testkit::SimScheduler& random_ = instances_.scheduler();
  const SteadyTime began_ = instances_.scheduler().now();
  std::vector<std::string> violations_;
  DeploymentChecks checks_{instances_, violations_};
  DeploymentLoad load_{instances_, violations_};
  ClusterFacts facts_;
  /// The instances that have been started and have not left. All must be members after an episode.
  InstanceSet members_;
  /// Those of them that keep asking to leave, and those that may lose their directories in this episode.
  InstanceSet leavers_;
  InstanceSet victims_;
  /// The victims that have lost one already.
  InstanceSet wiped_;
};

}  // namespace peerq::test
