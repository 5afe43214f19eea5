#pragma once
// peerq cluster status: the peers, whether they have a quorum, and what is wrong with each.

#include <string>

#include "tool.hpp"

namespace peerq::tool {

/// The `state` column.
std::string stage_text(const PeerStatus& peer);

/// Prints the status, then fails with `no_quorum` if there is none.
void show_cluster_status(const Common& common);

}  // namespace peerq::tool
