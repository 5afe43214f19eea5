#pragma once
// Opens the replicators of a store's shards, and assembles the node that runs them.

#include <memory>

#include "api/node_service.hpp"
#include "api/open/node_dependencies.hpp"

namespace peerq::detail {

/// `resources` are those of the root, which has yet to recover. Moves the forwarding and the connections out
/// of `parts`.
Result<std::shared_ptr<NodeService>> make_node_service(node::NodeResources resources,
                                                       NodeDependencies& parts);

}  // namespace peerq::detail
