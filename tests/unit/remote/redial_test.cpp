// How often clients and peers dial and retry, counted in virtual time.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstdint>
#include <memory>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "adapters/wire/protocol.hpp"
#include "peerq/testkit/clock.hpp"
#include "peerq/testkit/entropy.hpp"
#include "peerq/testkit/node.hpp"
#include "peerq/transports/inproc.hpp"
#include "remote/client/connection_manager.hpp"
#include "remote/forwarding.hpp"
#include "remote/peer/bootstrap.hpp"
#include "remote/peer/known_peers.hpp"
#include "support/net/wire.hpp"

namespace peerq::remote {
namespace {

using namespace std::chrono_literals;

/// The client of a spread shard, whose servers are played by the test.
struct ShardClientScene {
  ShardClientScene() { connections.redirect({"a", "b"}, effects.done); }

  void add_call() {
    dispatcher.add(std::make_shared<node::ReceiveRequest>());
    connections.on_call_added();
  }
  const ClientLink& link() const { return connections.connector().link(); }
  /// Answers the login of a new link, or the ping of a spare one.
  void accept() {
    if (link().id == 0 || connections.connector().is_ready()) return;
    if (link().is_logged_in) return connections.on_pong(link().id, {}, effects);
    connections.on_greeting(link().id, {.cluster = {}, .peer = {}});
    connections.on_welcome(link().id, {}, clock.steady(), effects);
  }
  CallBatch send() { return dispatcher.take_batch(link(), connections.holds_calls(), effects.done); }
  void refuse(std::uint64_t number) {
    port::Answer answer;
    answer.error = errc::no_quorum;
    connections.on_answer();
    dispatcher.on_answer(*dispatcher.find(number), std::move(answer), {}, effects.done);
    ++refusals;
  }
  ConnectionManager::Actions advance(Milliseconds time) {
    clock.advance_to(clock.steady() + time);
    connections.maybe_switch(clock.steady(), effects.done);
    dispatcher.resume_deferred(clock.steady());
    return connections.poll(clock.steady());
  }
  /// Lets the time of one ping pass, and returns the server's answer without delivering it.
  port::Pong await_ping() {
    REQUIRE(advance(1s).ping == std::vector{link().id});
    return {.number = static_cast<std::uint64_t>(clock.steady().ns), .now = {}};
  }
  void refuse_all_for(Milliseconds time) {
    for (const SteadyTime end = clock.steady() + time; clock.steady() < end; advance(1ms)) {
      accept();
      for (const auto& [number, request] : send().calls) refuse(number);
    }
  }

  std::shared_ptr<KnownPeers> known = std::make_shared<KnownPeers>();
  ClientConfig config{.protocol = nullptr,
                      .entropy = std::make_shared<testkit::SeededEntropy>(1),
                      .identification = nullptr,
                      .forwards = true,
                      .transports = {},
                      .addresses = {},
                      .spread_shard = ShardId(4),
                      .known_peers = known};
  testkit::SimClock clock;
  ClientTimer timer{[](SteadyTime) {}};
  std::minstd_rand random;
  CallDispatcher dispatcher{config, clock, timer};
  /// The addresses of new connections.
  std::vector<std::string> dials;
  ConnectionManager connections{
      config, clock, timer, random, dispatcher, [this](const ClientLink& next, Milliseconds) {
        if (!next.is_logged_in) dials.push_back(next.address);
        return nullptr;
      }};
  ClientEffects effects;
  std::size_t refusals = 0;
};

TEST_CASE("redial: refused calls back off, and cost one connection to each replica") {
  ShardClientScene scene;
  scene.add_call();
  scene.refuse_all_for(10s);
  CHECK(scene.dials == std::vector<std::string>{"a", "b"});
  CHECK(scene.refusals >= 50);
  CHECK(scene.refusals <= 105);
}

TEST_CASE("S122 a client whose login has long been refused dials once for each call") {
  const ClientConfig config{.protocol = nullptr,
                            .entropy = std::make_shared<testkit::SeededEntropy>(1),
                            .identification = nullptr,
                            .transports = {},
                            .addresses = {"a"}};
  testkit::SimClock clock;
  ClientTimer timer{[](SteadyTime) {}};
  std::minstd_rand random;
  CallDispatcher dispatcher{config, clock, timer};
  int dials = 0;
  const auto dial = [&dials](const ClientLink&, Milliseconds) {
    ++dials;
    return nullptr;
  };
  ConnectionManager connections{config, clock, timer, random, dispatcher, dial};
  ClientEffects effects;
  connections.connect();
  for (int second = 0; second < 1'000; ++second) {
    if (second == 500) dials = 0;
    if (second % 100 == 0) {
      dispatcher.add(std::make_shared<node::ReceiveRequest>());
      connections.on_call_added();
    }
    connections.poll(clock.steady());
    const std::uint64_t link = connections.connector().link().id;
    if (link != 0) connections.on_end(link, errc::auth_failed, effects);
    clock.advance_to(clock.steady() + 1s);
  }
  CHECK(dials == 5);
}

TEST_CASE("redial: a connection is restarted only when all its calls are answered (S61)") {
  ShardClientScene scene;
  scene.connections.redirect({"a"}, scene.effects.done);
  scene.add_call();
  scene.add_call();
  scene.accept();
  REQUIRE(scene.send().calls.size() == 2);
  scene.refuse(1);
  scene.advance(100ms);
  scene.add_call();
  CHECK(scene.send().calls.empty());

  const bool is_answered = GENERATE(true, false);
  if (is_answered) scene.refuse(2);
  scene.advance(200ms);
  CHECK(scene.dials.size() == (is_answered ? 1 : 2));
  scene.accept();
  std::vector<std::uint64_t> resent;
  for (const auto& [number, request] : scene.send().calls) resent.push_back(number);
  CHECK(resent == std::vector<std::uint64_t>{1, 2, 3});
}

TEST_CASE("redial: the client of an idle shard does not dial when the leader changes") {
  ShardClientScene scene;
  for (const char* leader : {"a", "b", "a"}) {
    scene.connections.redirect({leader}, scene.effects.done);
    scene.advance(1s);
  }
  CHECK(scene.dials.empty());
  scene.add_call();
  CHECK(scene.dials == std::vector<std::string>{"a"});
}

TEST_CASE("redial: changes of leader reuse a connection, unless it is silent or has long been unused") {
  ShardClientScene scene;
  scene.add_call();
  for (const auto& addresses : std::vector<std::vector<std::string>>{{"a"}, {"b", "a"}, {"b"}, {}, {"a"}}) {
    scene.connections.redirect(addresses, scene.effects.done);
    scene.accept();
  }
  CHECK(scene.dials == std::vector<std::string>{"a", "b"});
  CHECK(scene.connections.connector().is_ready());

  SECTION("silent") {
    scene.connections.redirect({"b"}, scene.effects.done);
    CHECK(scene.advance(999ms).silent_link == 0);
    CHECK(scene.advance(1ms).silent_link == scene.link().id);
  }
  SECTION("unused") {
    CHECK(scene.advance(30s).cancel.size() == 1);
    scene.connections.redirect({"b"}, scene.effects.done);
    CHECK(scene.dials == std::vector<std::string>{"a", "b", "b"});
  }
}

TEST_CASE("redial: a connection that has stalled is kept only once its pings are answered") {
  ShardClientScene scene;
  scene.connections.redirect({"a"}, scene.effects.done);
  scene.add_call();
  scene.accept();
  const bool is_in_flight = GENERATE(true, false);
  if (is_in_flight) REQUIRE(scene.send().calls.size() == 1);
  const port::Pong first = scene.await_ping();
  port::Pong last;
  for (int ping = 0; ping < 4; ++ping) last = scene.await_ping();
  REQUIRE(scene.connections.is_stalled());

  // The partition ends, and what the server had sent before it arrives.
  scene.connections.on_answer();
  scene.connections.on_pong(scene.link().id, first, scene.effects);

  SECTION("nothing reaches the server yet") {
    scene.connections.redirect({"a"}, scene.effects.done);
    REQUIRE(scene.dials == std::vector<std::string>{"a", "a"});
    scene.connections.redirect({"a"}, scene.effects.done);
    scene.accept();
    scene.connections.redirect({"a"}, scene.effects.done);
    CHECK(scene.dials.size() == 2);
    CHECK(scene.send().calls.size() == 1);
  }
  SECTION("both directions have recovered") {
    scene.await_ping();
    scene.connections.on_pong(scene.link().id, last, scene.effects);
    scene.connections.redirect({"a"}, scene.effects.done);
    CHECK(scene.dials.size() == 1);
    CHECK(scene.connections.connector().is_ready());
  }
}

TEST_CASE("redial: a connection is kept while its pings wait behind a large frame that moves") {
  const bool is_upload = GENERATE(true, false);
  ServerHealth health;
  SteadyTime now;
  health.connected(now);
  for (std::size_t moved = 1; moved < 10; ++moved) {
    now = now + health.sample_interval();
    health.sample({is_upload ? 0 : moved, is_upload ? 10 - moved : 0}, now);
    health.pinged(now);
    CHECK(health.works_both_ways(now));
  }
}

TEST_CASE("redial: a stalled connection is given up once the peer has reconnected to its server") {
  using LoginResult = KnownPeers::LoginResult;
  ShardClientScene scene;
  scene.known->set_committed({{PeerId(1), "a"}, {PeerId(2), "b"}});
  scene.known->set_login_result(PeerId(1), LoginResult::accepted, scene.clock.steady());
  scene.connections.redirect({"a"}, scene.effects.done);
  scene.add_call();
  scene.accept();
  port::Pong last;
  for (int ping = 0; ping < 4; ++ping) last = scene.await_ping();

  SECTION("old answers do not save it") {
    scene.connections.on_answer();
    scene.known->set_login_result(PeerId(1), LoginResult::accepted, scene.clock.steady());
    CHECK(scene.advance(1s).silent_link == scene.link().id);
  }
  SECTION("it stays if it has recovered too") {
    scene.connections.on_pong(scene.link().id, last, scene.effects);
    scene.known->set_login_result(PeerId(1), LoginResult::accepted, scene.clock.steady());
    CHECK(scene.advance(1s).silent_link == 0);
  }
  SECTION("it stays if the server is merely busy, whatever happens to other peers") {
    scene.known->set_login_result(PeerId(2), LoginResult::accepted, scene.clock.steady());
    CHECK(scene.advance(1s).silent_link == 0);
  }
}

TEST_CASE("redial: a slow handshake with the leader survives moves to a replica that refuses") {
  ShardClientScene scene;
  scene.connections.redirect({"b", "a"}, scene.effects.done);
  scene.add_call();
  scene.accept();
  const std::uint64_t quick = scene.link().id;
  const std::uint64_t slow = quick + 1;
  // Each round goes to "a" after a refusal, and ends when the search has returned to "b".
  const auto run_rounds_for = [&](Milliseconds time) {
    const SteadyTime end = scene.clock.steady() + time;
    while (scene.clock.steady() < end) {
      for (const auto& [number, request] : scene.send().calls) scene.refuse(number);
      scene.advance(250ms);
      REQUIRE(scene.link().address == "a");
      scene.advance(750ms);
      scene.connections.on_pong(quick, {}, scene.effects);
      REQUIRE(scene.link().id == quick);
    }
  };
  run_rounds_for(4s);
  CHECK(scene.dials == std::vector<std::string>{"b", "a"});

  SECTION("it is used once it has finished") {
    scene.connections.on_greeting(slow, {.cluster = {}, .peer = {}});
    scene.connections.on_welcome(slow, {}, scene.clock.steady(), scene.effects);
    scene.connections.redirect({"a"}, scene.effects.done);
    scene.connections.on_pong(slow, {}, scene.effects);
    CHECK(scene.connections.connector().is_ready());
    CHECK(scene.dials.size() == 2);
  }
  SECTION("it is replaced if it never finishes") {
    run_rounds_for(4s);
    CHECK(scene.dials.size() == 3);
  }
  SECTION("a new leader is dialled at once") {
    scene.connections.redirect({"a"}, scene.effects.done);
    CHECK(scene.dials.size() == 3);
  }
}

TEST_CASE("redial: a server that drops every connection around the login is dialled ever less often") {
  const bool logs_in = GENERATE(true, false);
  const bool forwards = GENERATE(true, false);
  CAPTURE(logs_in, forwards);
  std::minstd_rand random;
  Connector connector({"a"}, forwards, [](const ClientLink&, Milliseconds) { return nullptr; }, random);
  SteadyTime now;
  int dials = 0;
  for (; now < SteadyTime() + 60s; now = connector.dial_at(), ++dials) {
    connector.dial_next();
    if (logs_in) connector.logged_in();
    connector.lost(errc::closed, now);
  }
  CHECK(dials < 150);

  connector.dial_next();
  connector.logged_in();
  connector.answered();
  connector.lost(errc::closed, now);
  CHECK(connector.dial_at() <= now + 50ms);
}

TEST_CASE("redial: a peer's search gives a slow handshake ever more time") {
  ServerSearch search;
  search.start({"a"}, true, {});
  std::vector<SteadyTime> dialled_at;
  for (SteadyTime now; dialled_at.size() < 5; now = search.next_poll()) {
    ClientLink* const link = search.poll(now).dial;
    REQUIRE(link != nullptr);
    link->id = 1;
    dialled_at.push_back(now);
  }
  const SteadyTime start;
  CHECK(dialled_at ==
        std::vector{start, start + 1'500ms, start + 4'500ms, start + 10'500ms, start + 16'500ms});
}

TEST_CASE("redial: an initial member that waits for another slows down to one dial a second") {
  testkit::Simulation simulation;
  const auto wire = std::make_shared<test::Wire>(
      make_inproc_transport({.executor = std::make_shared<testkit::SimExecutor>(simulation.scheduler())}));
  auto known = std::make_shared<KnownPeers>();
  known->set_committed({{PeerId(1), "inproc://self"}, {PeerId(2), "inproc://late"}});
  const PeerRules rules{.cluster = {{std::byte{7}}}, .self = PeerId(1)};
  const BootstrapConfig config{
      .clock = simulation.clock(),
      .executor = simulation.executor(),
      .entropy = simulation.entropy(),
      .protocol = wire::make_protocol_codec(),
      .transports = {wire},
      .self = std::make_shared<BootstrapPeer>(std::make_shared<PeerAuthenticator>(rules, std::move(known)),
                                              port::BootstrapStatus{.peer = PeerId(9)})};
  CHECK(bootstrap_cluster(config, simulation.clock()->steady() + 60s).error() == errc::timeout);
  CHECK(wire->dials() >= 60);
  CHECK(wire->dials() <= 90);
}

}  // namespace
}  // namespace peerq::remote
