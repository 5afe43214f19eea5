#pragma once
// How the log of a directory begins to be one of several: before anybody replicates it.

#include <string>

#include "peerq/port/log.hpp"
#include "peerq/port/membership.hpp"
#include "peerq/port/store.hpp"

namespace peerq::detail {

/// Of a new peer: what its directory was made with gives way to what the others say.
Result<void> clear_initial_log(port::Log& log);

/// A node that was alone is the only peer of a cluster, at this address, with all that it holds.
/// **Errors** invalid_argument: it has queues that no cluster keeps. **Durable** on return.
Result<void> bootstrap_cluster(port::Store& store, const std::string& address);

/// The entry behind the last one: only this peer is in the cluster.
port::LogWrite single_member_write(ShardId shard, const port::ShardLogState& log, const port::Server& self);

}  // namespace peerq::detail
