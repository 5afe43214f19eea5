// Clients and peers on slow links, behind a load balancer, and while they are idle.
#include <algorithm>
#include <memory>
#include <stop_token>
#include <string>
#include <vector>

#include "api/open/client_dependencies.hpp"
#include "api/open/identification.hpp"
#include "peerq/consumer.hpp"
#include "peerq/testkit/entropy.hpp"
#include "peerq/transports/inproc.hpp"
#include "sim/scenario.hpp"
#include "support/net/simulated_server.hpp"

namespace peerq::test {
namespace {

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

void set_round_trip(SimRig& rig, Microseconds time) { rig.set_links({.delay = {time / 2, time / 2}}); }

/// Takes each dial to the next of its servers.
struct RoundRobinBalancer final : port::Transport {
  explicit RoundRobinBalancer(SimRig& rig)
      : real(make_inproc_transport({.executor = std::make_shared<testkit::SimExecutor>(rig.scheduler())})) {
    for (std::size_t i = 0; i < rig.size(); ++i)
      servers.push_back(Server::start(rig.node(i), {address_of(i)}, {.transports = {real}}).value());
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
  SimRig rig({.peers = 1, .full_stack = true});
  rig.prepare("orders");
  set_round_trip(rig, 4s);
  rig.set_rate(0, 2'500);
  const Queue orders = rig.client_queue("orders").within(5min);
  REQUIRE(orders.send(std::string(200'000, 'x')));
  CHECK(orders.receive({.visibility_timeout = 5min}).value().size() == 1);
  CHECK(rig.accepted_connections() == 1);
}

TEST_CASE("S121 distant peers keep their connections, and say once which election timeout they need") {
  SimRig rig({.peers = 2, .full_stack = true});
  rig.prepare("orders");
  set_round_trip(rig, 2'400ms);
  rig.kill_and_restart(1);
  rig.run_for(40s);
  const std::uint64_t connections = rig.accepted_connections();
  rig.run_for(20s);
  CHECK(rig.accepted_connections() == connections);
  CHECK(rig.lines_containing(0, LogLevel::warning, "set `election_timeout` to 24s on every peer") == 1);
}

TEST_CASE("S121 a consumer that has long been waiting leaves a frozen peer as fast as a new one") {
  SimRig rig({.peers = 3, .full_stack = true});
  rig.prepare("orders");
  const LongPolls polls;
  polls.begin(rig.client_queue("orders", {rig.first, rig.follower}));
  rig.run_for(50s);
  const SteadyTime frozen_at = rig.now();
  rig.set_paused(rig.first, true);
  REQUIRE(rig.queue("orders").send("x"));
  rig.run_for(frozen_at + 2s - rig.now());
  CHECK(polls.ended() == Bodies{"x"});
  rig.set_paused(rig.first, false);
}

TEST_CASE("S121 behind one address, a client leaves a peer without a quorum within 5 s") {
  SimRig rig({.peers = 3, .full_stack = true});
  rig.prepare("orders");
  const auto balancer = std::make_shared<RoundRobinBalancer>(rig);
  const auto [keep_alive, is_waiting, offset] = GENERATE(table<Milliseconds, bool, std::size_t>(
      {{0s, false, 0}, {0s, false, 1}, {0s, true, 1}, {60s, true, 0}}));
  CAPTURE(keep_alive, is_waiting, offset);
  const std::size_t lost = rig.nth(offset);
  balancer->dials = lost;
  Client client = connect_with_keep_alive(rig.scheduler(), balancer, keep_alive);
  const Queue orders = client.open_queue("orders").value();
  const LongPolls polls;
  if (is_waiting) {
    polls.begin(orders);
    rig.run_for(25s);
  }
  balancer->dials = lost;  // The next dial reaches the same peer again.
  rig.isolate(lost);
  if (is_waiting) {
    rig.run_for(4'500ms);
    REQUIRE(rig.queue_at((lost + 1) % 3, "orders").send("x"));
    rig.run_for(100ms);
    CHECK(polls.ended() == Bodies{"x"});
  } else {
    CHECK(orders.within(5s).send("x"));
  }
}

TEST_CASE("S122 while no peer behind an address has a quorum, it is dialled ever less often") {
  SimRig rig({.peers = 2, .full_stack = true});
  rig.prepare("orders");
  const auto balancer = std::make_shared<RoundRobinBalancer>(rig);
  Client client = connect_with_keep_alive(rig.scheduler(), balancer, 0s);
  const Queue orders = client.open_queue("orders").value().within(500ms);
  rig.cut_link(0, 1);
  for (const SteadyTime end = rig.now() + 60s; rig.now() < end;) REQUIRE_FALSE(orders.send("x"));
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
