#pragma once
// The last two runs of a trial. Before each, enough time has passed for every lease, delay and session to
// end.

#include "checked_node.hpp"

namespace peerq::progress {

/// While the disk is still full or limited: purges every queue, or consumes all that no operator holds back.
void drain_under_faults(CheckedNode& node, bool purge);

/// After all faults have ended: checks that nothing was lost, that sends work and that new timers are on
/// time.
void check_recovery(CheckedNode& node);

}  // namespace peerq::progress
