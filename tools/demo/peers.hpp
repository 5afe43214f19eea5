#pragma once
// The peers and clients of the cluster scenario.

#include <cstddef>
#include <peerq/client.hpp>
#include <string>
#include <vector>

#include "workspace.hpp"

namespace demo {

/// Chooses addresses for the initial members and one later peer, and creates the keys.
void prepare_peers(const Workspace& workspace);
/// Returns the addresses in the order of the peer numbers, which start at 1.
std::vector<std::string> peer_addresses(const Workspace& workspace);

/// Connects to the cluster, waiting for it to start.
peerq::Client connect_to_peers(const Workspace& workspace);

/// Runs a worker with an embedded peer, which processes records until it is killed.
void work_as_peer(const Workspace& workspace, std::size_t number);
/// Sends all records and waits until they are processed.
void produce_for_peers(const Workspace& workspace);

}  // namespace demo
