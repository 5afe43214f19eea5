#include "peerq/testkit/node.hpp"

#include "api/open/node_dependencies.hpp"

namespace peerq::testkit {

Result<Node> open_node(Simulation& simulation, const SimNodeOptions& options) {
  const port::StoreOptions store_options{.directory = "simulated",
                                         .memory_budget = options.memory_budget,
                                         .initial_configuration = detail::initial_configuration()};
  auto store = simulation.disk().open(store_options, *simulation.entropy());
  if (!store) return std::move(store).error();
  return detail::assemble({.clock = simulation.clock(),
                           .executor = simulation.executor(),
                           .observer = simulation.observer(),
                           .entropy = simulation.entropy(),
                           .store = std::move(*store),
                           .keep_alive = nullptr,
                           .max_waiting_bytes = options.max_waiting_bytes,
                           .call_timeout = options.call_timeout,
                           .clock_records = simulation.clock_records()});
}

}  // namespace peerq::testkit
