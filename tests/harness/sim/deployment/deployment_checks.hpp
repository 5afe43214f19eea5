#pragma once
// What must hold for instances with `auto_join`: at any time, and once all faults have ended.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "harness/sim/deployment/instances.hpp"

namespace peerq::test {

using InstanceSet = std::set<std::size_t>;

/// **Thread** the simulation's one. The methods run the simulation while they wait for a status.
class DeploymentChecks {
 public:
  DeploymentChecks(SimInstances& instances, std::vector<std::string>& violations)
      : instances_(instances), violations_(violations) {}

  /// All directories belong to one cluster, and a member that still has its directory stays a member unless
  /// it is one of `leavers`.
  void check_invariants(const InstanceSet& leavers);
  /// The status of the active leader, unless there is none or an earlier call has seen a later one.
  std::optional<ClusterStatus> leader_status();
  /// Empty if exactly these instances are members, all are ready, and the voters and the replicas of each
  /// shard are in as many zones as possible. Otherwise it says what is missing.
  std::string obstacle_to_rest(const InstanceSet& members);
  std::set<std::string> zones_of(const InstanceSet& members) const;

 private:
  void check_one_cluster();

  SimInstances& instances_;
  std::vector<std::string>& violations_;
  std::optional<ClusterId> cluster_;
  std::uint64_t term_ = 0;
  /// The peers that a leader has listed as members.
  std::set<std::uint64_t> admitted_;
};

}  // namespace peerq::test
