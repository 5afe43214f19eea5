#pragma once
// A release fills a FIFO queue on a single node. This version takes the directory over, grows to six peers
// over TLS, and spreads the queue while producers and consumers of both versions use it.
//
// Each message must arrive once, and in the order of its group. `--cycles 0` runs only this trial.

#include <cstdint>

#include "harness/crash/soak_program.hpp"
#include "rolling_upgrade.hpp"
#include "stage.hpp"

namespace peerq::upgrade {

/// No send may take longer, from the call of `spread_queue` on.
inline constexpr std::uint64_t spreading_send_ms_max = 1'000;

struct GrowthTrial {
  Version released;
  Version current;
  /// How many messages the release stores.
  std::uint64_t backlog = 0;
};

/// Adds to `counts`, and prints each step. Throws when a call or a process fails, or a step does not finish.
void run_growth_trial(const Stage& stage, const GrowthTrial& trial, const crash::SoakProgram& program,
                      Counts& counts);

}  // namespace peerq::upgrade
