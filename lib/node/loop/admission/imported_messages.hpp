#pragma once
// The checks of a send whose messages have a past (`send_with_pasts`).

#include "shard/shard_runner.hpp"

namespace peerq::node {

/// Checks the rights and the pasts, and points each dead letter to the part of its source that a redrive must
/// return it to. It may be repeated. **Thread** the shard's strand.
/// **Errors** permission_denied; invalid_argument; not_supported: a peer may be too old.
Error admit_pasts(ShardRunner& shard, SendRequest& send);

}  // namespace peerq::node
