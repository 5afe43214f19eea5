#pragma once
// The trials that measure how available a cluster stays, over TLS and under the blocking load.

#include <vector>

#include "trial.hpp"

namespace peerq::partition {

std::vector<Fault> availability_faults();

}  // namespace peerq::partition
