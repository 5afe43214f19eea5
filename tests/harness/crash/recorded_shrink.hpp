#pragma once
// A store that shrinks while its disk writes are recorded, and what a power loss at any moment leaves of it.

#include <cstdint>
#include <string>
#include <vector>

#include "harness/crash/process.hpp"

namespace peerq::crash {

struct ShrinkResult {
  /// Images whose state file still had its old size, and those where it was truncated.
  std::uint64_t large_states = 0;
  std::uint64_t small_states = 0;
  std::vector<std::string> violations;
};

/// Records a shrink and opens images of what a power loss may leave. Throws std::runtime_error when it cannot
/// be recorded.
ShrinkResult run_shrink(std::uint64_t images, std::uint64_t seed);

/// The recorded process. Returns its exit status.
int run_shrink_task(const Task& task);

}  // namespace peerq::crash
