#pragma once
// Random use of the public API.

#include <cstddef>
#include <string>

#include "checked_node.hpp"
#include "support/random.hpp"

namespace peerq::progress {

/// The groups of grouped messages are "g0" to "g<group_count - 1>". Only the first few are paused or parked.
inline constexpr std::uint64_t group_count = 2'000;
inline constexpr std::uint64_t managed_group_count = 4;

/// Runs one random operation on a random queue, which it creates if necessary. No lease, delay or idle time
/// that it asks for is longer than ten minutes. Backups go to `backup_directory`.
void run_operation(CheckedNode& node, test::Random& random, const std::string& backup_directory);

/// Checks that a send works if the node says, before and after it, that it is ready.
void check_readiness(CheckedNode& node);

}  // namespace peerq::progress
