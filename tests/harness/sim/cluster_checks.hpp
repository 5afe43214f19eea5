#pragma once
// The final checks of a cluster simulation. Each failure is recorded as a violation in the world.

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "harness/sim/cluster_clients.hpp"

namespace peerq::test {

/// The process number of the final drain in the history.
inline constexpr std::uint32_t drainer = 99;

/// Receives and deletes until the queue stays empty, and records that in the history.
void drain_queue(ClusterWorld& world, const std::string& name);
/// I1-I5, I9, and I10 by search. I3 holds across leader changes and wall clock jumps (I14); leases are
/// measured by monotonic clocks, which run up to `drift_thousandths` too fast.
void check_messages(ClusterWorld& world, std::int64_t drift_thousandths);
/// I6: each group has one message in flight at a time, and is delivered in send order.
void check_groups(ClusterWorld& world);
/// I12: closes these peers, which have applied the same entries, and compares their states byte by byte.
void check_states(ClusterWorld& world, const std::vector<std::size_t>& peers);

}  // namespace peerq::test
