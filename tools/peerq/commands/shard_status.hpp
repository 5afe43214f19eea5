#pragma once
// The shards, their settings and what each peer stores, as the cluster commands print them.

#include <cstdint>
#include <string>
#include <vector>

#include "peerq/detail/cluster_details.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool {

/// The ids of the shards that have no leader.
std::vector<std::uint32_t> leaderless_shards(const ClusterStatus& status);

/// Such as "shard 4 has no leader", with the remedy; empty if every shard has one.
std::string leaderless_text(const ClusterStatus& status);

/// A sentence for each shard that is moving, such as "shard 4 is moving from peer 1 to peer 2, 12 MiB left".
std::vector<std::string> shard_moves(const ClusterStatus& status);

/// How many `replicas` of spread shards are assigned to the peer, and how many `leaders` are among them.
Json shard_counts_of(const ClusterStatus& status, std::uint64_t peer);

Json settings_of(const ShardOptions& options);

/// An object with the keys `shard_options` and `shards`, and `spreading` while a queue is being spread.
Json shards_json(const ClusterStatus& status);

/// Prints the table of shards, their moves, the queues that are being spread, and the settings. Prints
/// nothing with --json or without shards.
void print_shards(const Common& common, const ClusterStatus& status);

/// An object with the keys `stored_replicas`, `led_shards`, `disk` and `replica_counts`.
Json storage_json(const detail::ClusterDetails& cluster, const PeerStatus& peer);

/// Prints each peer's replicas and disk, and the shards with too few working replicas. Prints nothing with
/// --json or for a single node.
void print_storage(const Common& common, const detail::ClusterDetails& cluster);

}  // namespace peerq::tool
