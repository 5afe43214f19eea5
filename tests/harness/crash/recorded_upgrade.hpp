#pragma once
// Records the upgrade of a directory of an older format, and opens what a power loss at any point leaves.

#include <cstdint>
#include <string>
#include <vector>

#include "harness/crash/process.hpp"

namespace peerq::crash {

struct UpgradeResult {
  /// Images whose FORMAT was still the old one, and those that had the new one.
  std::uint64_t old_formats = 0;
  std::uint64_t new_formats = 0;
  std::vector<std::string> violations;
};

/// Opens `images_per_call` images after each disk call of the upgrade. `directory` is not changed. Throws
/// std::runtime_error if the upgrade cannot be recorded.
UpgradeResult run_upgrade(const std::string& directory, std::uint64_t images_per_call, std::uint64_t seed);

/// The recorded process. Returns its exit status.
int run_upgrade_task(const Task& task);

}  // namespace peerq::crash
