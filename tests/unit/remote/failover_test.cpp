// A client whose server is frozen, unreachable or cut off from its cluster, in virtual time.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "api/node_state.hpp"
#include "peerq/transports/inproc.hpp"
#include "support/net/fake_peer_service.hpp"
#include "support/net/simulated_server.hpp"
#include "support/test_peer.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// Five peers that share one node as if it were their log. The client knows all, and starts at the first.
struct FailoverScene {
  explicit FailoverScene(std::uint64_t seed = 1) : simulation({.seed = seed}) {
    for (std::uint64_t id = 1; id <= 5; ++id) {
      addresses.push_back("inproc://" + std::to_string(id));
      services.push_back(std::make_shared<FakePeerService>(detail::Access::state(node)->service()));
      const TestPeerOptions options{
          .id = PeerId(id), .address = addresses.back(), .transports = {wire}, .service = services.back()};
      peers.push_back(std::make_unique<TestPeer>(node, options));
    }
    client.emplace(connect_client(simulation, wire, addresses));
    queue.emplace(client->create_queue("orders").value());
    REQUIRE(queue->send("first"));
    REQUIRE(stored() == std::vector<std::string>{"first"});
  }
  FailoverScene(const FailoverScene&) = delete;
  FailoverScene& operator=(const FailoverScene&) = delete;
  ~FailoverScene() {
    for (const auto& service : services) service->rejoin();
    simulation.run_for(1s);
  }

  SteadyTime now() { return simulation.clock()->steady(); }
  std::size_t clients_at(std::size_t peer) const { return peers[peer]->server->connections(); }
  std::vector<std::string> stored() {
    std::vector<std::string> bodies;
    for (const auto& one :
         node.open_queue("orders").value().receive_and_delete({.max_messages = 1'000}).value())
      bodies.emplace_back(one.body());
    return bodies;
  }
  /// Sends one message every 25 ms without waiting, and notes the bodies of those that are acknowledged.
  void send_steadily(int count, Milliseconds timeout) {
    for (int i = 0; i < count; ++i) {
      const std::string body = std::to_string(sent++);
      queue->send_async(body, {.timeout = timeout}, [this, body](const Result<Sent>& answer) {
        if (answer) acknowledged.push_back(body);
      });
      simulation.run_for(25ms);
    }
  }

  testkit::Simulation simulation;
  std::shared_ptr<Wire> wire = std::make_shared<Wire>(
      make_inproc_transport({.executor = std::make_shared<testkit::SimExecutor>(simulation.scheduler())}));
  Node node = testkit::open_node(simulation).value();
  std::vector<std::string> addresses;
  std::vector<std::shared_ptr<FakePeerService>> services;
  std::vector<std::unique_ptr<TestPeer>> peers;
  std::size_t sent = 0;
  std::vector<std::string> acknowledged;
  std::optional<Client> client;
  std::optional<Queue> queue;
};

TEST_CASE("failover: a client leaves a frozen or cut-off minority within two and a half seconds") {
  const bool is_frozen = GENERATE(false, true);
  const std::size_t second = GENERATE(1U, 2U, 3U, 4U);
  INFO((is_frozen ? "frozen: 0 and " : "cut off: 0 and ") << second);
  FailoverScene scene;
  for (const std::size_t peer : {std::size_t{0}, second}) {
    if (is_frozen) scene.wire->frozen.insert(scene.addresses[peer]);
    if (!is_frozen) scene.services[peer]->has_leader = false;
  }
  scene.send_steadily(100, 30s);
  CHECK(scene.acknowledged.size() == 100);

  // What the old peer still has is neither stored twice nor out of order.
  scene.wire->thaw();
  scene.services[0]->rejoin();
  scene.simulation.run_for(1s);
  CHECK(scene.stored() == scene.acknowledged);
}

TEST_CASE("failover: a long poll at a frozen server gets its message elsewhere within three seconds") {
  FailoverScene scene;
  std::size_t received = 0;
  scene.queue->receive_async({.wait = 1min}, [&](const auto& answer) { received += answer.value().size(); });
  scene.simulation.run_for(GENERATE(1'000ms, 1'400ms, 1'800ms));
  scene.wire->frozen.insert(scene.addresses[0]);
  scene.wire->silent.insert(scene.addresses[0]);
  scene.services[0]->has_leader = false;
  scene.simulation.run_for(2s);
  REQUIRE(scene.node.open_queue("orders").value().send("work"));
  scene.simulation.run_for(500ms);
  CHECK(received == 1);
}

TEST_CASE("failover: a client returns within two seconds of the end of an outage of any length") {
  const std::chrono::seconds outage = GENERATE(2s, 7s, 16s, 25s);
  const bool is_frozen = GENERATE(false, true);
  INFO(outage.count() << (is_frozen ? " s frozen" : " s without a leader"));
  FailoverScene scene;
  for (std::size_t peer = 0; peer < scene.peers.size(); ++peer) {
    if (is_frozen) scene.wire->frozen.insert(scene.addresses[peer]);
    if (!is_frozen) scene.services[peer]->has_leader = false;
  }
  scene.send_steadily(1, 30s);
  scene.simulation.run_for(outage);
  REQUIRE(scene.acknowledged.empty());
  // Connections that were made during the outage stay dead, as they do while TCP backs off.
  scene.wire->frozen.erase(scene.addresses[3]);
  scene.services[3]->rejoin();
  scene.simulation.run_for(2s);
  CHECK(scene.acknowledged.size() == 1);
}

TEST_CASE("failover: a client stays through an election, and while a send waits for room") {
  FailoverScene scene;
  scene.services[0]->has_leader = false;
  scene.send_steadily(24, 30s);
  scene.services[0]->rejoin();
  scene.send_steadily(40, 30s);
  CHECK(scene.acknowledged.size() == 64);

  const Queue full =
      scene.client->create_queue("full", {.max_messages = 1, .overflow = Overflow::block}).value();
  REQUIRE(full.send("fills it"));
  CHECK(full.send("waits", {.timeout = 10s}).error() == errc::queue_full);
  CHECK(scene.wire->dials() == 1);
}

TEST_CASE("failover: a client keeps its server while no other one is better, and then closes the rest") {
  FailoverScene scene;
  for (const auto& service : scene.services) service->has_leader = false;
  scene.send_steadily(200, 30s);
  CHECK(scene.wire->dials() == 5);
  scene.services[0]->rejoin();
  scene.simulation.run_for(1s);
  CHECK(scene.acknowledged.size() == 200);
  for (std::size_t peer = 0; peer < scene.peers.size(); ++peer)
    CHECK(scene.clients_at(peer) == (peer == 0 ? 1 : 0));
}

TEST_CASE("failover: a client does not move to a server of another cluster") {
  FailoverScene scene;
  const TestPeer outsider(scene.node, {.id = PeerId(1),
                                       .address = "inproc://outsider",
                                       .transports = {scene.wire},
                                       .cluster = {{std::byte{8}}}});
  Client client = connect_client(scene.simulation, scene.wire, {scene.addresses[0], "inproc://outsider"});
  const Queue queue = client.open_queue("orders").value();
  scene.services[0]->has_leader = false;
  CHECK(queue.send("to my own cluster", {.timeout = 5s}).error() == errc::timeout);
  CHECK(scene.stored().empty());
}

TEST_CASE("failover: the first connection does not wait for a frozen first address") {
  FailoverScene scene;
  scene.wire->frozen.insert(scene.addresses[0]);
  const SteadyTime begin = scene.now();
  Client client = connect_client(scene.simulation, scene.wire, scene.addresses);
  CHECK(client.open_queue("orders").value().send("hello"));
  CHECK(scene.now() < begin + 1s);
}

TEST_CASE("S61 a send that timed out at a frozen server is not stored behind later ones") {
  FailoverScene scene;
  scene.wire->frozen.insert(scene.addresses[0]);
  scene.send_steadily(800, 300ms);
  REQUIRE(scene.acknowledged.size() > 100);
  REQUIRE(scene.acknowledged.front() != "0");
  scene.wire->thaw();
  scene.simulation.run_for(1s);
  CHECK(scene.stored() == scene.acknowledged);
}

TEST_CASE("a purge that timed out at a frozen server does not remove later messages") {
  FailoverScene scene;
  scene.wire->frozen.insert(scene.addresses[0]);
  const detail::QueueHandle& handle = *detail::Access::handle(*scene.queue);
  const auto purge = node::make_command(engine::Purge{handle.id});
  detail::address(*purge, handle);
  purge->deadline = scene.now() + 300ms;
  detail::Access::state(*scene.client)->service()->call(purge);
  REQUIRE(purge->error.code == errc::outcome_unknown);
  REQUIRE(scene.queue->send("later"));
  scene.wire->thaw();
  scene.simulation.run_for(1s);
  CHECK(scene.stored() == std::vector<std::string>{"later"});
}

TEST_CASE("a client with one address is back within a second and a half of its server's restart") {
  SimulatedServer served({first_address}, {.seed = GENERATE(1U, 2U, 3U, 4U, 5U)});
  const Queue queue = served.client.create_queue("orders").value();
  served.server.close();
  served.run_for(1min);
  served.serve();
  const SteadyTime begin = served.simulation.clock()->steady();
  CHECK(queue.send("back"));
  CHECK(served.simulation.clock()->steady() < begin + 1'500ms);
}

}  // namespace
}  // namespace peerq::test
