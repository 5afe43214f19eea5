#pragma once
// Logs the groups that failures have parked (S45). A lease can expire with no worker left to report it.

#include <chrono>
#include <cstdint>

#include "node/shard/replica.hpp"

namespace peerq::node {

/// Writes one warning for each parked group, and at most `lines_max` in a period.
class ParkedGroupLog {
 public:
  static constexpr std::uint32_t lines_max = 50;
  static constexpr std::chrono::minutes period{1};

  /// Reports the groups that the replica's last entry has parked.
  void report(const Replica& replica, SteadyTime now, Observer& observer);

 private:
  SteadyTime period_end_ = {};
  /// The groups that were parked in the current period.
  std::uint64_t count_ = 0;
};

}  // namespace peerq::node
