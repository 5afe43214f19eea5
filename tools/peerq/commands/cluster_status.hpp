#pragma once
// peerq cluster status: the peers, whether they have a quorum, and what is wrong with each.

#include <string>

#include "tools/peerq/tool.hpp"

namespace peerq::tool {

/// The `state` column.
std::string stage_text(const PeerStatus& peer);

/// A sentence with the cause and the remedy; empty if nothing is known to be wrong.
std::string trouble_of(const PeerStatus& peer);

std::string why_no_quorum(const ClusterStatus& status);

/// Waits up to a second for a quorum, so that an election or a restart raises no alarm.
Result<ClusterStatus> settled_status(QueueService& service);

/// Prints the status, then fails with `no_quorum` if there is none.
void show_cluster_status(const Common& common);

}  // namespace peerq::tool
