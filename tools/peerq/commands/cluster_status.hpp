#pragma once
// peerq cluster status: the peers, whether they have a quorum, and what is wrong with each.

#include <optional>
#include <string>

#include "peerq/detail/cluster_details.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool {

/// The `state` column.
std::string stage_text(const PeerStatus& peer);

/// The `health` column, of a peer or a replica.
std::string health_text(std::optional<bool> reachable, PeerProblem problem);

/// A sentence with the cause and the remedy; empty if nothing is known to be wrong.
std::string trouble_of(const PeerStatus& peer);

/// Whether the cluster has a quorum, and every spread shard a leader.
bool is_available(const ClusterStatus& status);

/// For a status that is not `is_available`.
std::string why_no_quorum(const ClusterStatus& status);

/// Waits up to a second until `is_available`, so that an election or a restart raises no alarm.
Result<detail::ClusterDetails> settled_status(QueueService& service);

/// Prints the status, then fails with `no_quorum` unless it `is_available`.
void show_cluster_status(const Common& common);

}  // namespace peerq::tool
