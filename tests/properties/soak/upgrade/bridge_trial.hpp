#pragma once
// A bridge of this version whose target is the server of a release.

#include "stage.hpp"

namespace peerq::upgrade {

/// Forwards a FIFO queue, and then a copy of its directory, as a user who may only send. Throws unless the
/// target has each message once and in group order, and a target without deduplication is refused.
void run_bridge_trial(const Stage& stage, const Version& released, const Version& current);

}  // namespace peerq::upgrade
