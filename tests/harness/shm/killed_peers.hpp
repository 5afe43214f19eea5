#pragma once
// Kills connected processes at random times or at each instruction, and checks what the survivor observes.
// The workers are single threads (raw_side.hpp), so that they can be forked a thousand times in a second.

#include <cstdint>
#include <string>

#include "harness/crash/process.hpp"

namespace peerq::test {

struct KilledPeersOptions {
  std::uint64_t kills = 1'000;
  std::uint64_t seed = 1;
  /// Kills after each number of machine instructions of one send and one receive, or as many of them as
  /// `kills` allows, spread evenly; otherwise at random times of a busy connection.
  bool is_by_step = false;
};

struct KilledPeersResult {
  std::uint64_t kills = 0;
  /// How many of the killed processes had connected, and what was received from them.
  std::uint64_t connections = 0;
  std::uint64_t frames = 0;
  /// Machine instructions of the steps, when killed by step.
  std::uint64_t steps = 0;
  std::uint64_t violations = 0;
  std::string first_violation;
};

KilledPeersResult run_killed_peers(const KilledPeersOptions& options);

/// The process that forks and kills the peers (harness/crash/tasks.hpp).
int run_killed_peers_task(const crash::Task& task);

}  // namespace peerq::test
