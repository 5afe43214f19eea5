#pragma once
// Records the disk writes of a shard that installs a snapshot from another peer, and checks what a power loss
// at any point leaves.

#include <cstdint>
#include <functional>
#include <string>

#include "harness/crash/process.hpp"

namespace peerq::crash {

struct TakeOverOptions {
  std::uint64_t images = 200;
  std::uint64_t seed = 1;
  /// Called with one line per violation.
  std::function<void(const std::string&)> report;
};

struct TakeOverResult {
  /// Images that had the old state, and the new one.
  std::uint64_t old_states = 0;
  std::uint64_t new_states = 0;
  std::uint64_t violations = 0;
};

/// Records a snapshot installation and opens its power-loss images. Throws std::runtime_error if recording
/// fails.
TakeOverResult run_take_over(const TakeOverOptions& options);

/// The recorded process. Returns its exit status.
int run_take_over_task(const Task& task);

}  // namespace peerq::crash
