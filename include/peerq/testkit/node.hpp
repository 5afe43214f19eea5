#pragma once
// A complete node on a simulated machine. It runs the production classes from the public API down to the
// tables, on one thread, in virtual time, from one seed.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <cstdint>

#include "peerq/base/limits.hpp"
#include "peerq/base/result.hpp"
#include "peerq/node.hpp"
#include "peerq/testkit/simulation.hpp"

namespace peerq::testkit {

struct SimNodeOptions {
  /// As in `NodeOptions`.
  std::size_t memory_budget = limits::memory_budget_default;
  std::uint64_t max_waiting_bytes = limits::max_waiting_bytes_default;
  Milliseconds call_timeout = limits::timeout_default;
};

/// Opens a node on the simulation's disk, in its current process. Blocking calls on the node run the
/// simulation while they wait. After `cut_power` or `kill`, destroy the node and all handles from it before
/// the next `boot`.
///
/// A `Consumer` without an executor runs its handlers in the simulation, one at a time. They may make
/// blocking calls, and call `Simulation::run_for` to take time. Asio's timers and sockets are not simulated.
/// **Errors** as `Node::open`. **Thread** the simulation's thread only.
Result<Node> open_node(Simulation& simulation, const SimNodeOptions& options = {});

}  // namespace peerq::testkit

#include "peerq/base/header_end.ipp"
