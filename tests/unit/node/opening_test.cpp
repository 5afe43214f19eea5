// A peer begins to reach others while it is being opened.

#include <catch2/catch_test_macros.hpp>
#include <memory>
#include <utility>
#include <vector>

#include "api/open/node_dependencies.hpp"
#include "node/local_node.hpp"
#include "peerq/testkit/simulation.hpp"
#include "replication/configuration.hpp"

namespace peerq::node {
namespace {

/// Asks for a timer as soon as it is told of others, as links to them do.
class EagerNetwork final : public port::PeerNetwork {
 public:
  std::weak_ptr<LocalNode> core;
  std::vector<bool> rang_at_once;

  void connect(const port::Membership&, const std::vector<port::Server>&) override {
    const auto rang = std::make_shared<bool>(false);
    const auto timer = std::make_shared<TimerRequest>();
    timer->inline_done = true;
    timer->on_done = [rang](const Request&) { *rang = true; };
    core.lock()->submit(timer);
    rang_at_once.push_back(*rang);
  }
  void send(PeerId, std::vector<port::PeerEnvelope>&&) override {}
  std::optional<std::size_t> unsent_bytes(PeerId) const override { return std::nullopt; }
};

TEST_CASE("nothing runs in a peer before it is open, though its links ask for their timers") {
  testkit::Simulation simulation({.executor = {.callers_may_run = true}});
  port::Identity identity = port::new_identity(*simulation.entropy());
  identity.peer = PeerId(1);
  const auto network = std::make_shared<EagerNetwork>();
  detail::NodeDependencies parts;
  parts.clock = simulation.clock();
  parts.executor = simulation.executor();
  parts.observer = simulation.observer();
  parts.entropy = simulation.entropy();
  parts.store = simulation.disk()
                    .open({.directory = "simulated",
                           .initial_configuration = replication::encode_configuration(
                               {{PeerId(1), "sim://0", port::ServerRole::voter}}),
                           .identity = identity},
                          *simulation.entropy())
                    .value();
  parts.network = network;
  parts.make_service = [&network](const std::shared_ptr<LocalNode>& core) -> std::shared_ptr<Service> {
    network->core = core;
    return core;
  };
  const auto node = detail::assemble(std::move(parts));
  REQUIRE(node);
  CHECK(network->rang_at_once.at(0) == false);
}

}  // namespace
}  // namespace peerq::node
