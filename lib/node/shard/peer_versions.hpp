#pragma once
// Keeps a command out of a shard's log until every member of its Raft group can read it (S53).

#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// Checks that all members of the Raft group can read a client's command. If so, raises the shard's entry
/// version as needed. A command that a peer has created needs no check, because peers use a new kind of
/// command only once the catalog knows that all of them can read it.
/// **Errors** not_supported: a peer is too old for the command, or has not reported its version.
/// **Thread** the shard's strand.
Error check_peers_read(ShardRunner& shard, const CommandRequest& command);

}  // namespace peerq::node
