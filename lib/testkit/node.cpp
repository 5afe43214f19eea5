#include "peerq/testkit/node.hpp"

#include "testkit/dependencies_of.hpp"

namespace peerq::testkit {

Result<Node> open_node(Simulation& simulation, const SimNodeOptions& options) {
  const port::StoreOptions store_options{.directory = "simulated",
                                         .memory_budget = options.memory_budget,
                                         .initial_configuration = detail::initial_configuration()};
  auto store = simulation.disk().open(store_options, *simulation.entropy());
  if (!store) return std::move(store).error();
  auto parts = dependencies_of(simulation, std::move(*store));
  parts.max_waiting_bytes = options.max_waiting_bytes;
  parts.call_timeout = options.call_timeout;
  parts.clock_records = simulation.clock_records();
  return detail::assemble(std::move(parts));
}

}  // namespace peerq::testkit
