#pragma once
// Runs the instances of a service through its ordinary life, with no administrator: deploys, lost machines,
// slow restarts and an autoscaler. Every instance has a new name, an empty disk and a random zone, and one
// that has stopped for good returns only in a rollback, with an empty disk. Crashes and partitions happen
// meanwhile.
//
// The platform relies only on readiness: after it has stopped an instance, it waits until a new one is ready
// before it stops the next. Every running instance must then serve calls, and no acknowledged message may be
// lost. Runs with an odd seed have a spread queue. In a run of 300 steps, 100 instances come and go.
//
// At the end of a run, all instances get SIGTERM at once (service_endings.cpp).

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "harness/sim/cluster_life.hpp"
#include "harness/sim/deployment/deployment_checks.hpp"
#include "harness/sim/deployment/deployment_load.hpp"
#include "harness/sim/deployment/instances.hpp"

namespace peerq::test {

/// As `ClusterLife`. **Thread** one.
class ServiceLife {
 public:
  /// The service scales between 3 instances and twice `peers`.
  ServiceLife(std::uint64_t seed, std::size_t peers);

  /// Runs until a third as many instances as `steps` have joined, but at most `joining_max`.
  void run(std::uint64_t steps);
  /// Checks that the cluster has all its voters and replicas, and all messages.
  void prove();

  const std::vector<std::string>& violations() const noexcept { return violations_; }
  ClusterFacts facts() const;

  static constexpr std::size_t joining_max = 100;

 private:
  void run_episode();
  void scale_out(std::size_t count);
  void scale_in();
  void deploy_blue_green();
  void restart_slowly();
  void stop_for_good(std::size_t instance);
  void leave(InstanceSet instances);

  // In service_voter_losses.cpp.
  void lose_two_voters();
  void reboot_lasting_peers();
  InstanceSet working_voters();

  // In service_rollback.cpp.
  void roll_back();
  void start_empty_founders();
  void check_one_acknowledging_cluster();

  // In service_endings.cpp.
  void stop_all();
  void scale_to_zero();
  void restart_leavers();
  void terminate_all();
  void follow_recipe();
  void follow_recipe_for(Milliseconds time);
  void restart_by_service_name(std::size_t instance);
  void recover_from_ending();

  void add_instance();
  void inject_faults();
  void end_faults();
  void await_ready();
  void await(const std::string& what, const std::function<bool()>& condition);
  void pass_time(Milliseconds time);
  void kill(std::size_t instance);

  std::size_t any_of(const InstanceSet& instances);
  void meet(Sometimes situation) { ++facts_.met[static_cast<std::size_t>(situation)]; }

  const std::size_t running_max_;
  const bool has_spread_queue_;
  SimInstances instances_;
  testkit::SimScheduler& random_ = instances_.scheduler();
  std::vector<std::string> violations_;
  DeploymentChecks checks_{instances_, violations_};
  DeploymentLoad load_{instances_, violations_};
  ClusterFacts facts_;
  std::uint64_t node_ms_ = 0;
  /// The instances that the platform wants to run, and those that it has stopped or is stopping.
  InstanceSet running_;
  InstanceSet stopped_;
  /// The running instances that have got SIGTERM in `terminate_all`.
  InstanceSet terminating_;
  std::size_t next_instance_ = 0;
  /// An instance has stopped without leaving, and no instance has been started since.
  bool needs_replacement_ = false;
  /// True while `stop_all` runs.
  bool is_ending_ = false;
};

}  // namespace peerq::test
