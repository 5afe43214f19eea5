#pragma once
// Checks of handles that are passed to the calls of other handles (S95).

#include "api/node_state.hpp"

namespace peerq::detail {

/// **Errors** closed if `node` stands in for the state of a handle that was moved from.
Error check_not_moved_from(const NodeState& node);

/// Whether `queue` was opened by `node` itself. **Errors** invalid_argument, closed.
Error check_opened_by(const NodeState& node, const QueueHandle& queue);

/// Whether `node` reaches the data of `queue`, as do all clients and peers of one cluster, and a node that
/// has reopened the directory. The queue's id does not tell, because a copy of a directory has the same ids.
/// **Errors** invalid_argument, closed.
Error check_same_data(const NodeState& node, const QueueHandle& queue);

}  // namespace peerq::detail
