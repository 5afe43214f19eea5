#pragma once
// What tests do with one peer of a simulated cluster.

#include <cstddef>
#include <memory>

#include "api/node_service.hpp"
#include "api/node_state.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

/// The service of a running peer.
inline std::shared_ptr<detail::NodeService> service_of(testkit::SimCluster& cluster, std::size_t peer) {
  return std::static_pointer_cast<detail::NodeService>(detail::Access::state(cluster.node(peer))->service());
}

inline std::shared_ptr<node::StoreRunner> root_of(testkit::SimCluster& cluster, std::size_t peer) {
  return service_of(cluster, peer)->local_node().root();
}

/// Isolates the peer in both directions until `SimCluster::heal`.
inline void cut_off(testkit::SimCluster& cluster, std::size_t peer) {
  for (std::size_t i = 0; i < cluster.size(); ++i) {
    if (i != peer) {
      cluster.cut(peer, i);
      cluster.cut(i, peer);
    }
  }
}

/// For `SimCluster::drop_messages`.
inline testkit::SimCluster::Filter catalog_messages_to(std::size_t peer) {
  return [peer](std::size_t, std::size_t to, const port::PeerEnvelope& message) {
    return to == peer && message.shard == catalog_shard;
  };
}

}  // namespace peerq::test
