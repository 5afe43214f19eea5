#pragma once
// Keeps a starting peer unready while shards lack voters, because an operator takes its readiness as the
// signal to stop the next peer (R42).

#include "node/loop/local_node.hpp"

namespace peerq::detail {

/// Whether the peer has to wait. It must have caught up, so that its catalog includes its own admission.
/// Never blocks. **Thread** any.
bool awaits_missing_voters(const node::LocalNode& peer, bool started_without_log);

}  // namespace peerq::detail
