#pragma once
// One trial: a directory on a small disk, and a series of short-lived processes that use it under faults.

#include <cstdint>
#include <string>

namespace peerq::progress {

/// The kinds of faults that a trial may inject. Its processes are always short-lived.
struct Faults {
  bool space = true;
  bool allocations = true;
  bool clocks = true;
};

struct TrialResult {
  /// Empty if every check held.
  std::string violation;
  std::uint64_t runs = 0;
  std::uint64_t acknowledged = 0;
  /// The runs in which an allocation failed, and those that ended without space for sends.
  std::uint64_t failed_allocations = 0;
  std::uint64_t full_disks = 0;
};

/// Mounts a disk below `scratch`. The process must have one thread, and be in its own mount namespace.
TrialResult run_trial(std::uint64_t seed, Faults faults, const std::string& scratch);

}  // namespace peerq::progress
