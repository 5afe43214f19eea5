#pragma once
// The faults of the partition soak.

#include <vector>

#include "trial.hpp"

namespace peerq::partition {

/// Append new faults: a fault's position decides, with the seed, on which clusters it runs.
const std::vector<Fault>& all_faults();

}  // namespace peerq::partition
