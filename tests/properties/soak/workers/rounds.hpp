#pragma once
// Starts and kills the processes of a lane. Call these in a fork with one thread; they redirect its standard
// error to the lane's log, and throw if a process fails or hangs.

#include <cstdint>

#include "workload.hpp"

namespace peerq::workers {

/// Creates the queues, and runs rounds until the phase is over. In a round, each stage's worker starts, works
/// and is killed.
void kill_workers(const Lane& lane, std::uint64_t seed);

/// Runs workers that are not killed, and audits the lane.
void drain(const Lane& lane);

}  // namespace peerq::workers
