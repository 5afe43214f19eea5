#pragma once
// The cluster of the third act: where its peers are, and the processes that are peers or their clients.

#include <cstddef>
#include <peerq/client.hpp>
#include <string>
#include <vector>

#include "workspace.hpp"

namespace demo {

/// Chooses addresses for those who begin the cluster and one who comes later, and makes the cluster's key.
void prepare_peers(const Workspace& workspace);
/// In the order of their numbers, which begin with 1.
std::vector<std::string> peer_addresses(const Workspace& workspace);

/// A client of whichever peers are there; waits until there are some.
peerq::Client connect_to_peers(const Workspace& workspace);

/// An application that has a peer in it, and processes records until it is killed.
void work_as_peer(const Workspace& workspace, std::size_t number);
/// Sends all records, and sees them processed.
void produce_for_peers(const Workspace& workspace);

}  // namespace demo
