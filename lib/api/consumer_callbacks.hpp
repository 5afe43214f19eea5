#pragma once
// How a consumer calls user code from the node's threads.

#include "api/node_state.hpp"

namespace peerq::detail {

/// Runs `task` exactly once: on the callback lane, or on the calling thread if the node has shut down.
void run_on_callback_lane(NodeState& node, Task task);

}  // namespace peerq::detail
