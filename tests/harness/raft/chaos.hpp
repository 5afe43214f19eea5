#pragma once
// A group of peers to which everything happens that may: one seed, one life.

#include <cstdint>
#include <string>
#include <vector>

namespace peerq::support {

/// Storms of crashes, cuts, late and repeated messages, slow disks, other members and shorter logs, each with
/// another part of them. After each a bare majority has to commit, or all have to agree. What Raft does not
/// allow and yet happened, about ten of it at most.
std::vector<std::string> live_through_chaos(std::uint64_t seed);

}  // namespace peerq::support
