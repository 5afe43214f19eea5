#pragma once
// Randomized fault testing of a Raft group; the seed determines the run.

#include <cstdint>
#include <string>
#include <vector>

namespace peerq::support {

/// Runs rounds with random subsets of crashes, partitions, late and duplicated messages, slow disks,
/// membership changes and log compaction. After each round a bare majority must commit, or all peers must
/// agree. Returns up to about ten violations.
std::vector<std::string> live_through_chaos(std::uint64_t seed);

}  // namespace peerq::support
