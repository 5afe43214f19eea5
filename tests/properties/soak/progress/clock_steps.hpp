#pragma once
// Steps of the wall clock in both directions, with the manual's remedies in between.

#include <cstdint>
#include <string>

#include "checked_node.hpp"

namespace peerq::progress {

/// Checks that a message that is sent after a step is on time, and that no remedy expires or releases it.
/// `directory` must not exist yet, because confirming a step expires older messages.
void check_clock_steps(CheckedNode& node, const std::string& directory, std::uint64_t seed);

}  // namespace peerq::progress
