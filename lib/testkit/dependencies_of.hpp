#pragma once
// The dependencies of a node on a simulated machine, for callers that bring their own store.

#include "api/open/node_dependencies.hpp"
#include "peerq/testkit/simulation.hpp"

namespace peerq::testkit {

inline detail::NodeDependencies dependencies_of(Simulation& simulation, std::unique_ptr<port::Store> store) {
  detail::NodeDependencies parts;
  parts.clock = simulation.clock();
  parts.executor = simulation.executor();
  parts.observer = simulation.observer();
  parts.entropy = simulation.entropy();
  parts.store = std::move(store);
  return parts;
}

}  // namespace peerq::testkit
