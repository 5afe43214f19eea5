#pragma once
// Removes or replaces files of a directory while its node runs.

#include <cstdint>
#include <string>

#include "checked_node.hpp"

namespace peerq::progress {

/// Takes away some of the files that hold no messages, and checks that a second process still cannot open
/// the directory (S89). The node sends after each removal, so the next run shows whether that lost anything.
void remove_live_files(CheckedNode& node, const std::string& directory, std::uint64_t seed);

}  // namespace peerq::progress
