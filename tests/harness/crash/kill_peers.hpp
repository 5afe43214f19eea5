#pragma once
// kill -9 of peers: the processes of a cluster, each with producers and consumers, are killed, paused and
// started again at random, now and then all at once; at the end everything is drained, the recorded histories
// are checked, and the peers' states compared.

#include <array>
#include <cstddef>

#include "harness/crash/kill.hpp"

namespace peerq::crash {

/// The FIFO queues of the workload. The first is shared, and the second is spread over several shards.
inline constexpr std::array<const char*, 2> line_queues{"line", "spread_line"};

/// `recovery_p99_ms`: from the restart of a killed peer to its first acknowledged send.
/// Throws std::runtime_error when a process cannot be started.
KillResult run_kill_peers(const KillOptions& options, std::size_t peers);

/// A peer that runs the workload until killed, only serves requests, or drains. Returns its exit status.
int run_kill_peer_task(const Task& task);
int run_heal_peers_task(const Task& task);

}  // namespace peerq::crash
