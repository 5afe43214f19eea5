#pragma once
// What tests do with one peer of a simulated cluster.

#include <cstddef>
#include <memory>

#include "api/node_state.hpp"
#include "node/local_node.hpp"
#include "peerq/testkit/cluster.hpp"
#include "routing/peer_router.hpp"

namespace peerq::test {

/// The local node of a running peer, without the router that may be in front of it.
inline std::shared_ptr<node::LocalNode> core_of(testkit::SimCluster& cluster, std::size_t peer) {
  const auto& service = detail::Access::state(cluster.node(peer))->service();
  if (const auto* router = dynamic_cast<const remote::Router*>(service.get())) return router->local_node();
  return std::static_pointer_cast<node::LocalNode>(service);
}

/// Nothing that it says gets to others, nor what they say to it, until `SimCluster::heal`.
inline void cut_off(testkit::SimCluster& cluster, std::size_t peer) {
  for (std::size_t i = 0; i < cluster.size(); ++i) {
    if (i != peer) cluster.cut(peer, i), cluster.cut(i, peer);
  }
}

}  // namespace peerq::test
