#pragma once
// Prepares the log of a data directory for a cluster, before replication starts.

#include <string>

#include "peerq/port/log.hpp"
#include "peerq/port/membership.hpp"
#include "peerq/port/store.hpp"

namespace peerq::detail {

/// For a joining peer or replica: discards the entries that its directory was created with, so that the
/// leader can fill the log.
Result<void> clear_initial_log(port::Log& log,
                               const std::vector<ShardId>& shards = {catalog_shard, data_shard});

/// Turns a standalone node, with all its data, into the only member of a cluster at `address`.
/// **Errors** invalid_argument: a queue's durability is not `sync`. **Durable** on return.
Result<void> bootstrap_cluster(port::Store& store, const std::string& address);

/// Returns a write that appends a configuration entry with `self` as the only member.
port::LogWrite single_member_write(ShardId shard, const port::ShardLogState& log, const port::Server& self);

}  // namespace peerq::detail
