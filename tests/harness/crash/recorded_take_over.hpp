#pragma once
// A shard that takes over the state of another peer while its disk writes are recorded, and what a power loss
// at any moment leaves of it.

#include <cstdint>
#include <functional>
#include <string>

#include "harness/crash/process.hpp"

namespace peerq::crash {

struct TakeOverOptions {
  std::uint64_t images = 200;
  std::uint64_t seed = 1;
  /// Told what is wrong, one line each.
  std::function<void(const std::string&)> report;
};

struct TakeOverResult {
  /// Images that had the old state, and the new one.
  std::uint64_t old_states = 0;
  std::uint64_t new_states = 0;
  std::uint64_t violations = 0;
};

/// Records a take-over and opens images of what a power loss may leave. Throws std::runtime_error when it
/// cannot be recorded.
TakeOverResult run_take_over(const TakeOverOptions& options);

/// The recorded process. The exit status.
int run_take_over_task(const Task& task);

}  // namespace peerq::crash
