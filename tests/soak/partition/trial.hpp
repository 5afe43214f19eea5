#pragma once
// One fault on one new cluster under load, from its start to the verdict.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "clients.hpp"
#include "cluster.hpp"
#include "harness/crash/random.hpp"
#include "network.hpp"
#include "processes.hpp"
#include "support/sandbox.hpp"
#include "waiting.hpp"

namespace peerq::partition {

/// The longest time without an acknowledged send for a client that can reach a majority.
inline constexpr Duration gap_limit = std::chrono::seconds(3);

struct TrialResult {
  std::uint64_t acknowledged = 0;
  /// Sends that failed or have an unknown outcome.
  std::uint64_t unacknowledged = 0;
  std::int64_t longest_gap_ms = 0;
  std::uint64_t elections = 0;
  /// A measurement that is particular to the fault.
  std::string note;
  std::vector<std::string> violations;
};

/// What a fault works with.
struct Trial {
  Network& network;
  Processes& processes;
  Cluster& cluster;
  Clients& clients;
  /// The follower's, if the fault asks for it.
  const std::optional<sandbox::SmallDisk>& small_disk;
  crash::Random random;
  TrialResult& result;
  /// Added to the limit on gaps by a fault whose links cannot carry one log entry within that limit.
  Duration extra_gap{0};
};

struct Fault {
  std::string name;
  /// Causes the fault and returns when it has lasted long enough. The network is repaired afterwards.
  std::function<void(Trial&)> inject;
  bool needs_small_disk = false;
};

/// Leaves logs, histories and data in `directory`, which it creates. Throws if the network cannot be built.
TrialResult run_trial(const Fault& fault, const ClusterShape& shape, const std::string& directory,
                      crash::Random random);

}  // namespace peerq::partition
