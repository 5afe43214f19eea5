#pragma once
// The rig for a simulated node without a cluster.

#include <functional>
#include <optional>
#include <string_view>

#include "peerq/testkit/node.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {

/// Its operations are those of `SimRig`.
struct NodeRig : testkit::Simulation {
  using Simulation::Simulation;
  NodeRig() = default;
  explicit NodeRig(SimRig::Stopped) : node(std::nullopt) {}

  /// Opens the node in a new process.
  void start() {
    node.reset();
    boot();
    node = testkit::open_node(*this).value();
  }
  void close() {
    REQUIRE(node->close());
    node.reset();
  }
  SteadyTime now() const { return clock()->steady(); }
  [[nodiscard]] bool run_until(const std::function<bool()>& condition) {
    return scheduler().run_until(condition, now() + SimRig::patience);
  }
  Queue create(std::string_view name, const QueueOptions& options = {}) {
    return node->create_queue(name, options).value();
  }
  Queue queue(std::string_view name) { return node->open_queue(name).value(); }
  QueueStatistics counts(std::string_view name) { return queue(name).statistics().value(); }

  std::optional<Node> node = testkit::open_node(*this).value();
};

}  // namespace peerq::test
