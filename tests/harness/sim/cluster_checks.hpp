#pragma once
// What must be true of a simulated cluster when its life is over. What is not becomes a violation of the
// world.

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
/// I1-I5, I9, and I10 by search. I3 holds whatever became of leaders and calendars (I14); a lease is as long
/// as the monotonic clocks say, which are up to `drift_thousandths` too fast.
void check_messages(ClusterWorld& world, std::int64_t drift_thousandths);
/// I6: of a group one message is out at a time, so whatever is given out later was sent later.
void check_groups(ClusterWorld& world);
/// I12, to the last byte: closes these peers, which have applied the same, and compares their states.
void check_states(ClusterWorld& world, const std::vector<std::size_t>& peers);

}  // namespace peerq::test
