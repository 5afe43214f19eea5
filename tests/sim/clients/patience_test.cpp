// Clients and peers on slow links, behind a load balancer, and while they are idle.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <memory>
#include <stop_token>
#include <string>
#include <vector>

#include "api/open/client_dependencies.hpp"
#include "api/open/identification.hpp"
#include "peerq/consumer.hpp"
#include "peerq/testkit/cluster.hpp"
#include "peerq/testkit/entropy.hpp"
#include "peerq/transports/inproc.hpp"
#include "support/net/simulated_server.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

Client connect_with_keep_alive(testkit::SimScheduler& scheduler, std::shared_ptr<port::Transport> transport,
                               Milliseconds keep_alive) {
  return detail::assemble_client({.clock = scheduler.shared_clock(),
                                  .executor = std::make_shared<testkit::SimExecutor>(scheduler),
                                  .entropy = std::make_shared<testkit::SeededEntropy>(7),
                                  .identification = detail::make_identification({}).value()},
                                 {first_address},
                                 {.transports = {std::move(transport)}, .keep_alive = keep_alive})
      .value();
}

struct PatienceCluster {
  explicit PatienceCluster(std::size_t peers) : cluster({.peers = peers, .full_stack = true}) {
    for (std::size_t i = 0; i < peers; ++i) REQUIRE(cluster.start(i));
    leader = cluster.leader().value();
    REQUIRE(cluster.node(leader).create_queue("orders"));
    REQUIRE(cluster.node(leader).add_user("alice", {.administrator = true}));
    run_for(1s);
  }

  void run_for(Milliseconds time) { cluster.scheduler().run_for(time); }
  void set_round_trip(Microseconds time) { cluster.set_links({.delay = {time / 2, time / 2}}); }
  void await_message(const Queue& orders) {
    orders.receive_async({.wait = 1h}, [this](const Result<std::vector<Delivery>>& got) {
      has_received = got && got->size() == 1;
    });
  }

  bool has_received = false;
  testkit::SimCluster cluster;
  std::size_t leader = 0;
};

/// Takes each dial to the next of its servers.
struct RoundRobinBalancer final : port::Transport {
  explicit RoundRobinBalancer(PatienceCluster& scene)
      : real(make_inproc_transport(
            {.executor = std::make_shared<testkit::SimExecutor>(scene.cluster.scheduler())})) {
    for (std::size_t i = 0; i < scene.cluster.size(); ++i)
      servers.push_back(
          Server::start(scene.cluster.node(i), {address_of(i)}, {.transports = {real}}).value());
  }

  static std::string address_of(std::size_t peer) { return "inproc://peer" + std::to_string(peer); }
  bool has_scheme(std::string_view scheme) const noexcept override { return real->has_scheme(scheme); }
  Result<std::unique_ptr<port::Listener>> listen(const std::string&, const port::ListenOptions&,
                                                 port::Acceptor) override {
    return errc::not_supported;
  }
  std::shared_ptr<port::Connection> dial(const std::string&, const port::DialOptions& options,
                                         std::shared_ptr<port::ConnectionHandler> handler) override {
    ++dials;
    return real->dial(address_of((dials - 1) % servers.size()), options, std::move(handler));
  }

  std::shared_ptr<port::Transport> real;
  std::vector<Server> servers;
  std::size_t dials = 0;
};

/// A single server, and the count of the frames that its only client sends.
struct IdleClientScene {
  explicit IdleClientScene(Milliseconds keep_alive) {
    REQUIRE(served.client.close());
    served.wire->before_send = [this](auto) { ++frames; };
    served.client = connect_with_keep_alive(served.simulation.scheduler(), served.wire, keep_alive);
  }

  std::size_t frames_in(Milliseconds time) {
    frames = 0;
    served.run_for(time);
    return frames;
  }

  std::size_t frames = 0;
  SimulatedServer served;
};

TEST_CASE("S121 a client logs in at a round trip of 4 s, and keeps its connection during a long transfer") {
  PatienceCluster scene(1);
  scene.set_round_trip(4s);
  scene.cluster.set_rate(0, 2'500);
  Client client = scene.cluster.connect("alice", {0}).value();
  const Queue orders = client.open_queue("orders").value().within(5min);
  REQUIRE(orders.send(std::string(200'000, 'x')));
  CHECK(orders.receive({.visibility_timeout = 5min}).value().size() == 1);
  CHECK(scene.cluster.accepted_connections() == 1);
}

TEST_CASE("S121 distant peers keep their connections, and say once which election timeout they need") {
  PatienceCluster scene(2);
  scene.set_round_trip(2'400ms);
  scene.cluster.kill(1);
  REQUIRE(scene.cluster.start(1));
  scene.run_for(40s);
  const std::uint64_t connections = scene.cluster.accepted_connections();
  scene.run_for(20s);
  CHECK(scene.cluster.accepted_connections() == connections);
  CHECK(std::ranges::count_if(scene.cluster.observer(0).lines(LogLevel::warning), [](const auto& line) {
          return line.ends_with("set `election_timeout` to 24s on every peer");
        }) == 1);
}

TEST_CASE("S121 a consumer that has long been waiting leaves a frozen peer as fast as a new one") {
  PatienceCluster scene(3);
  Client client = scene.cluster.connect("alice", {scene.leader, (scene.leader + 1) % 3}).value();
  scene.await_message(client.open_queue("orders").value());
  scene.run_for(50s);
  const SteadyTime frozen_at = scene.cluster.scheduler().now();
  scene.cluster.set_paused(scene.leader, true);
  REQUIRE(scene.cluster.node(scene.cluster.leader().value()).open_queue("orders").value().send("x"));
  scene.cluster.scheduler().run_for(frozen_at + 2s - scene.cluster.scheduler().now());
  CHECK(scene.has_received);
  scene.cluster.set_paused(scene.leader, false);
}

TEST_CASE("S121 behind one address, a client leaves a peer without a quorum within 5 s") {
  PatienceCluster scene(3);
  const auto balancer = std::make_shared<RoundRobinBalancer>(scene);
  const auto [keep_alive, is_waiting, offset] = GENERATE(table<Milliseconds, bool, std::size_t>(
      {{0s, false, 0}, {0s, false, 1}, {0s, true, 1}, {60s, true, 0}}));
  CAPTURE(keep_alive, is_waiting, offset);
  const std::size_t lost = (scene.leader + offset) % 3;
  balancer->dials = lost;
  Client client = connect_with_keep_alive(scene.cluster.scheduler(), balancer, keep_alive);
  const Queue orders = client.open_queue("orders").value();
  if (is_waiting) {
    scene.await_message(orders);
    scene.run_for(25s);
  }
  balancer->dials = lost;  // The next dial reaches the same peer again.
  for (const std::size_t other : {(lost + 1) % 3, (lost + 2) % 3}) {
    scene.cluster.cut(lost, other);
    scene.cluster.cut(other, lost);
  }
  if (is_waiting) {
    scene.run_for(4'500ms);
    REQUIRE(scene.cluster.node((lost + 1) % 3).open_queue("orders").value().send("x"));
    scene.run_for(100ms);
    CHECK(scene.has_received);
  } else {
    CHECK(orders.within(5s).send("x"));
  }
}

TEST_CASE("S122 while no peer behind an address has a quorum, it is dialled ever less often") {
  PatienceCluster scene(2);
  const auto balancer = std::make_shared<RoundRobinBalancer>(scene);
  Client client = connect_with_keep_alive(scene.cluster.scheduler(), balancer, 0s);
  const Queue orders = client.open_queue("orders").value().within(500ms);
  scene.cluster.cut(0, 1);
  scene.cluster.cut(1, 0);
  for (const SteadyTime end = scene.cluster.scheduler().now() + 60s; scene.cluster.scheduler().now() < end;)
    REQUIRE_FALSE(orders.send("x"));
  CHECK(balancer->dials > 10);
  CHECK(balancer->dials < 40);
}

TEST_CASE("S122 an idle consumer sends only pings, at the interval that its server allows") {
  const auto [keep_alive, interval] =
      GENERATE(table<Milliseconds, Milliseconds>({{0s, 45s}, {2min, 2min}, {12h, 20min}}));
  CAPTURE(keep_alive);
  IdleClientScene scene(keep_alive);
  const Queue orders = scene.served.client.create_queue("orders").value();
  int handled = 0;
  const Consumer consumer(orders, [&handled](const Delivery&) { ++handled; });
  scene.served.run_for(std::max<Milliseconds>(interval, 5min));
  CHECK(scene.frames_in(2 * interval) == 2);
  CHECK(scene.served.wire->dials() == 2);
  REQUIRE(scene.served.node.open_queue("orders").value().send("x"));
  scene.served.run_for(100ms);
  CHECK(handled == 1);
}

TEST_CASE("S122 a call finds a connection that died in a long silence, well within its timeout") {
  IdleClientScene scene(10min);
  const Queue orders = scene.served.client.create_queue("orders").value();
  scene.served.run_for(4min);
  scene.served.wire->silent.insert(first_address);
  if (GENERATE(true, false)) {
    CHECK_FALSE(orders.within(16s).send("x"));
  } else {
    CHECK_FALSE(orders.receive({.wait = 15s, .timeout = 1s}));
  }
  CHECK(scene.served.wire->dials() == 3);
}

TEST_CASE("S122 stopping a long poll on a dead connection does not wait for the next idle ping") {
  bool has_ended = false;
  std::stop_source stop;
  IdleClientScene scene(10min);
  const Queue orders = scene.served.client.create_queue("orders").value();
  orders.receive_async({.wait = 1h, .stop = stop.get_token()},
                       [&has_ended](const Result<std::vector<Delivery>>&) { has_ended = true; });
  scene.served.run_for(4min);
  scene.served.wire->silent.insert(first_address);
  stop.request_stop();
  scene.served.run_for(16s);
  CHECK(has_ended);
}

TEST_CASE("S122 an idle consumer still reports an outage") {
  IdleClientScene scene(0s);
  int errors = 0;
  ConsumerOptions options;
  options.on_error = [&errors](const Error&) { ++errors; };
  const Consumer consumer(scene.served.client.create_queue("orders").value(), options,
                          [](const Delivery&) {});
  scene.served.run_for(5min);
  scene.served.server.close();
  scene.served.run_for(50s);
  CHECK(errors > 0);
}

TEST_CASE("S122 an idle client redials ever less often, and at once for a call") {
  IdleClientScene scene(0s);
  scene.served.server.close();
  scene.served.run_for(10min);
  const std::size_t before = scene.served.wire->dials();
  scene.served.run_for(460s);
  CHECK(scene.served.wire->dials() - before >= 10);
  CHECK(scene.served.wire->dials() - before <= 11);
  scene.served.serve();
  const SteadyTime back_at = scene.served.simulation.clock()->steady();
  CHECK(scene.served.client.create_queue("orders"));
  CHECK(scene.served.simulation.clock()->steady() < back_at + 2s);
}

TEST_CASE("S122 keep_alive is 0, or from 1 s to 12 h") {
  const auto connect = [](Milliseconds time) {
    return Client::connect({first_address}, {.transports = {make_inproc_transport()}, .keep_alive = time})
        .error();
  };
  for (const Milliseconds time : {-1ms, 999ms, 12h + 1ms}) CHECK(connect(time) == errc::invalid_argument);
  for (const Milliseconds time : {0ms, 1'000ms, 12h + 0ms}) CHECK(connect(time) == errc::unreachable);
}

}  // namespace
}  // namespace peerq::test
