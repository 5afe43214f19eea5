#pragma once
// kill -9: a process with producers and consumers on one directory is killed at random times and started
// again; at the end everything is drained, and the recorded histories are checked.

#include <cstdint>
#include <functional>
#include <string>

#include "harness/crash/process.hpp"

namespace peerq::crash {

struct KillOptions {
  std::uint64_t cycles = 200;
  std::uint64_t seed = 1;
  /// The maximum lifetime of a process.
  std::chrono::milliseconds life_max{900};
  /// Called periodically with the number of completed cycles; may be empty.
  std::function<void(std::uint64_t)> progress;
  /// Called with one line per violation.
  std::function<void(const std::string&)> report;
};

struct KillResult {
  std::uint64_t cycles = 0;
  /// Acknowledged sends.
  std::uint64_t records = 0;
  std::uint64_t lost = 0;
  /// Deliveries beyond a message's first.
  std::uint64_t duplicates = 0;
  /// The 99th percentile of the time to open a directory after a kill.
  std::uint64_t recovery_p99_ms = 0;
  /// Clusters only: how often a peer was paused, and how often all were killed at once.
  std::uint64_t pauses = 0;
  std::uint64_t restarts_of_all = 0;
  std::uint64_t violations = 0;
};

/// Throws std::runtime_error when a worker cannot be started.
KillResult run_kill(const KillOptions& options);

/// The process that is killed, or the one that drains. Returns its exit status.
int run_kill_task(const Task& task);
int run_heal_task(const Task& task);

}  // namespace peerq::crash
