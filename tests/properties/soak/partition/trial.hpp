#pragma once
// One fault on one new cluster under load, from its start to the verdict.

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "clients.hpp"
#include "cluster.hpp"
#include "harness/history/history.hpp"
#include "harness/partition/network.hpp"
#include "harness/partition/processes.hpp"
#include "harness/partition/waiting.hpp"
#include "support/random.hpp"
#include "support/sandbox.hpp"
#include "trial_result.hpp"

namespace peerq::partition {

/// The longest time without an acknowledged send for a client that can reach a majority.
inline constexpr Duration gap_limit = std::chrono::seconds(3);
/// Longer than the limit on gaps, so that a client that merely waits for the repair violates that limit.
inline constexpr Duration fault_time = gap_limit + Duration(500);

/// What a fault works with.
struct Trial {
  Network& network;
  Processes& processes;
  Cluster& cluster;
  Clients& clients;
  /// If the fault asks for one.
  const std::optional<sandbox::SmallDisk>& small_disk;
  test::Random random;
  TrialResult& result;
  /// Added to the limit on gaps by a fault whose links cannot carry one log entry within that limit.
  Duration extra_gap{0};
  /// The fault's own checks of the history, which add to `result`.
  std::vector<std::function<void(const history::History&)>> checks = {};
};

struct Fault {
  std::string name;
  /// Causes the fault and returns when it has lasted long enough. The network is repaired afterwards.
  std::function<void(Trial&)> inject;
  /// The server whose data is on a small file system of its own.
  std::optional<Host> small_disk = {};
  /// Empty if the fault runs on clusters of both sizes, with both transports.
  std::optional<ClusterShape> shape = {};
  Load load = {};
};

/// Leaves logs, histories and data in `directory`, which it creates. Throws if the network cannot be built.
TrialResult run_trial(const Fault& fault, const ClusterShape& shape, const std::string& directory,
                      test::Random random);

}  // namespace peerq::partition
