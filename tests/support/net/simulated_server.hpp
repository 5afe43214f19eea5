#pragma once
// A node, its server and a client of it in virtual time: the production classes on both sides, and a wire
// between them that a test can disturb.

#include <memory>
#include <string>
#include <vector>

#include "peerq/client.hpp"
#include "peerq/node.hpp"
#include "peerq/server.hpp"
#include "peerq/testkit/node.hpp"
#include "support/net/wire.hpp"

namespace peerq::test {

inline const std::string first_address = "inproc://first";
inline const std::string second_address = "inproc://second";

/// A client as `Client::connect` makes it, but for clock, executor and entropy, which by default is the
/// simulation's.
Client connect_client(testkit::Simulation& simulation, const std::shared_ptr<Wire>& wire,
                      const std::vector<std::string>& addresses,
                      std::uint64_t max_waiting_bytes = limits::max_waiting_bytes_default,
                      const std::shared_ptr<port::Entropy>& entropy = nullptr);

struct SimulatedServerOptions {
  std::uint64_t seed = 1;
  testkit::SimDiskOptions disk{};
  /// The client's.
  std::uint64_t max_waiting_bytes = limits::max_waiting_bytes_default;
};

/// **Thread** one.
struct SimulatedServer {
  explicit SimulatedServer(const std::vector<std::string>& addresses = {first_address},
                           const SimulatedServerOptions& options = {});

  /// Another life of the server; the node goes on.
  void serve();
  void run_for(std::chrono::nanoseconds duration) { simulation.run_for(duration); }

  testkit::Simulation simulation;
  /// Where the wire's handlers run.
  std::shared_ptr<testkit::SimExecutor> network;
  std::shared_ptr<Wire> wire;
  Node node;
  std::vector<std::string> addresses;
  Server server;
  Client client;
};

/// From the next connection on, the server greets as 0.5.0 does.
void use_server_of_0_5(SimulatedServer& served);

}  // namespace peerq::test
