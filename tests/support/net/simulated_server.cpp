#include "support/net/simulated_server.hpp"

#include <chrono>
#include <span>
#include <variant>

#include "adapters/calendar/system_calendar.hpp"
#include "adapters/security/body_digest.hpp"
#include "adapters/security/receipt_sealer.hpp"
#include "adapters/wire/codec.hpp"
#include "adapters/wire/protocol.hpp"
#include "api/node_state.hpp"
#include "api/open/identification.hpp"
#include "peerq/transports/inproc.hpp"
#include "remote/client/client.hpp"

namespace peerq::test {

Client connect_client(testkit::Simulation& simulation, const std::shared_ptr<Wire>& wire,
                      const std::vector<std::string>& addresses, std::uint64_t max_waiting_bytes,
                      const std::shared_ptr<port::Entropy>& entropy) {
  auto executor = std::make_shared<testkit::SimExecutor>(simulation.scheduler());
  node::Environment surroundings{.clock = simulation.clock(),
                                 .executor = executor,
                                 .codec = wire::make_codec(),
                                 .digest = security::make_body_digest(),
                                 .calendar = calendar::make_calendar(),
                                 .observer = simulation.observer()};
  auto client = std::make_shared<remote::Client>(
      std::move(surroundings),
      remote::ClientConfig{.protocol = wire::make_protocol_codec(),
                           .entropy = entropy != nullptr ? entropy : simulation.entropy(),
                           .identification = detail::make_identification({}).value(),
                           .transports = {wire},
                           .addresses = addresses,
                           .max_waiting_bytes = max_waiting_bytes});
  client->connect(SteadyTime::never()).value();
  return detail::Access::client(std::make_shared<detail::NodeState>(
      detail::NodeStateDependencies{.core = client,
                                    .executor = std::move(executor),
                                    .sealer = security::make_carried_receipts(),
                                    .entropy = simulation.entropy(),
                                    .keep_alive = nullptr}));
}

SimulatedServer::SimulatedServer(const std::vector<std::string>& at, const SimulatedServerOptions& options)
    : simulation({.seed = options.seed, .disk = options.disk}),
      network(std::make_shared<testkit::SimExecutor>(simulation.scheduler())),
      wire(std::make_shared<Wire>(make_inproc_transport({.executor = network}))),
      node(testkit::open_node(simulation).value()),
      addresses(at),
      server(Server::start(node, addresses, {.transports = {wire}}).value()),
      client(connect_client(simulation, wire, addresses, options.max_waiting_bytes)) {}

void SimulatedServer::serve() { server = Server::start(node, addresses, {.transports = {wire}}).value(); }

void use_server_of_0_5(SimulatedServer& served) {
  using namespace std::chrono_literals;
  served.wire->before_send = [&served](std::span<const SharedBytes> parts) {
    const std::shared_ptr<port::ProtocolCodec> codec = wire::make_protocol_codec();
    const auto decoder = codec->make_decoder();
    const auto decoded = decoder->decode(parts.front());
    if (!decoded || !std::holds_alternative<port::Hello>(*decoded->message)) return;
    served.wire->silent.insert(first_address);
    served.simulation.scheduler().after(10ms, [&served, codec] {
      served.wire->silent.clear();
      served.wire->say(codec->encode(port::Greeting{.features = 0x4020, .cluster = {}, .peer = {}}).front());
    });
  };
  served.wire->cut();
  served.run_for(1s);
}

}  // namespace peerq::test
