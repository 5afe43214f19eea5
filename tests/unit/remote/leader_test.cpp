// A client that connects to a forwarding peer and learns the active leader, in virtual time.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "api/node_state.hpp"
#include "peerq/transports/inproc.hpp"
#include "support/net/fake_peer_service.hpp"
#include "support/net/simulated_server.hpp"
#include "support/test_peer.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// Two peers, which share a node as if it were their log, and a client that is at the first.
struct LedScene {
  explicit LedScene(const std::vector<std::string>& addresses = {first_address},
                    const testkit::SimDiskOptions& disk = {})
      : simulation({.disk = disk}), client(connect_client(simulation, wire, addresses)) {}

  std::shared_ptr<FakePeerService> passing() const {
    return std::make_shared<FakePeerService>(detail::Access::state(node)->service());
  }
  TestPeerOptions peer(std::uint64_t id, const std::string& address) const {
    return {.id = PeerId(id), .address = address, .transports = {wire}};
  }
  TestPeerOptions passing_peer(std::uint64_t id, const std::string& address,
                               const std::shared_ptr<FakePeerService>& service) const {
    TestPeerOptions out = peer(id, address);
    out.service = service;
    return out;
  }
  void run_for(std::chrono::nanoseconds duration) { simulation.run_for(duration); }
  /// How many clients are at each.
  std::pair<std::size_t, std::size_t> clients() const {
    return {first.server->connections(), second.server->connections()};
  }

  testkit::Simulation simulation;
  std::shared_ptr<Wire> wire = std::make_shared<Wire>(
      make_inproc_transport({.executor = std::make_shared<testkit::SimExecutor>(simulation.scheduler())}));
  Node node = testkit::open_node(simulation).value();
  std::shared_ptr<FakePeerService> at_first = passing();
  std::shared_ptr<FakePeerService> at_second = passing();
  TestPeer first{node, passing_peer(1, first_address, at_first)};
  TestPeer second{node, passing_peer(2, second_address, at_second)};
  Client client;
};

using Clients = std::pair<std::size_t, std::size_t>;

std::vector<std::string> bodies_of(const Queue& queue) {
  std::vector<std::string> bodies;
  for (const auto& one : queue.receive_and_delete({.max_messages = 1'000}).value())
    bodies.emplace_back(one.body());
  return bodies;
}

}  // namespace

TEST_CASE("leader: a client moves to the active leader, along with its pending calls") {
  LedScene scene;
  const Queue orders = scene.client.create_queue("orders").value();
  const Queue jobs = scene.client.create_queue("jobs").value();
  REQUIRE(orders.send("held"));
  const auto held = orders.receive().value();
  std::multiset<std::string> got;
  const auto note = [&got](const Result<std::vector<Delivery>>& answer) {
    REQUIRE(answer);
    for (const auto& one : *answer) got.emplace(one.body());
  };
  orders.receive_async({.wait = 1min}, note);
  jobs.receive_and_delete_async({.wait = 1min}, note);
  scene.run_for(10s);
  CHECK(scene.clients() == Clients{1, 0});
  scene.at_first->serving = scene.second.server_at();
  scene.run_for(7s);  // in which he is named twice
  CHECK(scene.clients() == Clients{0, 1});
  CHECK(got.empty());
  REQUIRE(scene.node.open_queue("orders").value().send("leased"));
  REQUIRE(scene.node.open_queue("jobs").value().send("taken"));
  scene.run_for(1s);
  CHECK(got == std::multiset<std::string>{"leased", "taken"});
  CHECK(held.at(0).erase());

  // When that one goes, the client is where it came from.
  scene.second.server->close();
  CHECK(orders.send("after"));
  CHECK(scene.clients() == Clients{1, 0});
}

TEST_CASE("leader: sends stay in order across a move to the active leader, without duplicates") {
  LedScene scene({first_address}, {.log_sync = {100ms, 100ms}});
  const Queue queue = scene.client.create_queue("orders").value();
  scene.at_first->serving = scene.second.server_at();
  std::vector<std::string> sent;
  for (int i = 0; i < 800; ++i) {
    sent.push_back(std::to_string(i));
    queue.send_async(sent.back(), {}, [](const Result<Sent>& answer) { CHECK(answer); });
    scene.run_for(10ms);
  }
  scene.run_for(1s);
  CHECK(scene.clients() == Clients{0, 1});
  CHECK(bodies_of(queue) == sent);
}

TEST_CASE("leader: a client stays while a send waits for room, and holds nothing up") {
  LedScene scene;
  const Queue queue =
      scene.client.create_queue("orders", {.max_messages = 1, .overflow = Overflow::block}).value();
  REQUIRE(queue.send("first"));
  std::optional<bool> told;
  queue.send_async("second", {.timeout = 1min},
                   [&told](const Result<Sent>& answer) { told = answer.has_value(); });
  scene.at_first->serving = scene.second.server_at();
  for (int i = 0; i < 200; ++i) {
    const SteadyTime asked = scene.simulation.clock()->steady();
    REQUIRE(queue.statistics());
    REQUIRE(scene.simulation.clock()->steady() < asked + 100ms);
    scene.run_for(100ms);
  }
  CHECK(scene.clients() == Clients{1, 0});
  CHECK_FALSE(told);
  CHECK(bodies_of(queue) == std::vector<std::string>{"first"});
  scene.run_for(10s);
  CHECK(told == true);
  CHECK(scene.clients() == Clients{0, 1});
  CHECK(bodies_of(queue) == std::vector<std::string>{"second"});
}

TEST_CASE("leader: a client keeps its connection if the advertised leader is not reachable") {
  LedScene scene;
  TestPeerOptions outsider = scene.peer(2, "inproc://outsider");
  outsider.cluster = {{std::byte{8}}};
  const TestPeer of_another_cluster(scene.node, outsider);
  const Queue queue = scene.client.create_queue("orders").value();
  std::size_t dials = 2;
  SECTION("no peer listens at the address") {
    scene.at_first->serving = port::Server{PeerId(2), "inproc://nobody"};
  }
  SECTION("another peer is") { scene.at_first->serving = port::Server{PeerId(3), second_address}; }
  SECTION("another cluster's is") { scene.at_first->serving = of_another_cluster.server_at(); }
  SECTION("it says nothing") {
    scene.wire->silent.insert(second_address);
    scene.at_first->serving = scene.second.server_at();
  }
  SECTION("it is of no kind that the client was given") {
    scene.at_first->serving = port::Server{PeerId(2), "shm:///run/peerq"};
    dials = 1;
  }
  for (int i = 0; i < 30; ++i) {
    REQUIRE(queue.send(std::to_string(i)));
    scene.run_for(1s);
  }
  CHECK(scene.clients() == Clients{1, 0});
  CHECK(scene.wire->dials() == dials);
  CHECK(bodies_of(queue).size() == 30);
}

TEST_CASE("a client says when its next address belongs to another cluster") {
  LedScene scene({first_address, second_address, "inproc://outsider"});
  TestPeerOptions outsider = scene.peer(2, "inproc://outsider");
  outsider.cluster = {{std::byte{8}}};
  const TestPeer of_another_cluster(scene.node, outsider);
  const auto warnings = [&] { return scene.simulation.observer()->lines(LogLevel::warning); };
  scene.first.server->abandon();
  scene.run_for(5s);
  REQUIRE(scene.clients() == Clients{0, 1});
  CHECK(warnings().empty());
  scene.second.server->abandon();
  scene.run_for(5s);
  REQUIRE(warnings().size() == 1);
  CHECK(warnings().front().starts_with("inproc://outsider belongs to a different cluster"));
}

TEST_CASE("leader: a client finds the active leader among its configured addresses") {
  LedScene scene({first_address, "inproc://nobody", second_address});
  scene.at_first->serving = port::Server{PeerId(2), "inproc://behind-a-wall"};
  scene.run_for(15s);
  CHECK(scene.clients() == Clients{0, 1});
  CHECK(scene.wire->dials() == 3);
}

TEST_CASE("leader: a client does not run after peers that each name the other") {
  LedScene scene;
  scene.at_first->serving = scene.second.server_at();
  scene.at_second->serving = scene.first.server_at();
  scene.run_for(30s);
  CHECK(scene.wire->dials() == 2);
  scene.run_for(5min);
  CHECK(scene.wire->dials() <= 12);
}

}  // namespace peerq::test
