// The components that choose a client's server, without a transport.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <memory>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "remote/client/client_timer.hpp"
#include "remote/client/connector.hpp"
#include "remote/client/leader_locator.hpp"
#include "remote/client/server_health.hpp"

namespace peerq::remote {
namespace {

using namespace std::chrono_literals;

constexpr SteadyTime link_start = SteadyTime() + 1h;

Connector connector_for(std::vector<std::string> addresses, std::minstd_rand& random) {
  return {std::move(addresses), false, [](const ClientLink&, Milliseconds) { return nullptr; }, random};
}

struct LocatorFixture {
  /// Reports a pong that names a leader at `advertised`, and returns the address that is dialled, if any.
  std::string pong(const std::string& advertised, SteadyTime now = link_start) {
    const port::Pong message{.now = {},
                             .leader = port::Server{PeerId(2), advertised, port::ServerRole::voter}};
    if (!locator.on_pong(message, calls, {"tls://a", "tls://b"}, "tls://a", now)) return {};
    locator.link().id = 1;
    return locator.link().address;
  }

  std::minstd_rand random;
  CallTable calls{1};
  LeaderLocator locator{random};
};

TEST_CASE("client timer: only a time before the armed one rearms it") {
  std::vector<SteadyTime> armed;
  ClientTimer timer([&](SteadyTime at) { armed.push_back(at); });
  timer.fire_by(link_start + 2s);
  timer.fire_by(link_start + 3s);
  timer.fire_by(link_start + 1s);
  timer.fired();
  timer.fire_by(link_start + 3s);
  timer.stop();
  timer.fire_by(link_start);
  CHECK(armed == std::vector{link_start + 2s, link_start + 1s, link_start + 3s});
}

TEST_CASE("connector: it tries each address at once, and redials a broken connection at the same one") {
  std::minstd_rand random;
  Connector connector = connector_for({"tcp://a", "tcp://b"}, random);
  connector.dial_next();
  connector.lost(errc::closed, link_start);
  CHECK(connector.last_error().text() == "unreachable: tcp://a: the server closed the connection");
  CHECK(connector.dial_at() == link_start);
  CHECK_FALSE(connector.has_tried_all());
  connector.dial_next();
  connector.logged_in();
  connector.lost(errc::unreachable, link_start);
  connector.dial_next();
  CHECK(connector.link().address == "tcp://b");
  connector.logged_in();
  connector.lost(errc::timeout, link_start);
  connector.dial_next();
  CHECK(connector.link().address == "tcp://a");
}

TEST_CASE("connector: a refusal is final after all addresses, unless it may come from a removed peer") {
  std::minstd_rand random;
  Connector connector = connector_for({"tcp://a", "tcp://b"}, random);
  const auto is_refused_after = [&](errc code) {
    connector.dial_next();
    connector.lost(code, link_start);
    return connector.is_refused();
  };
  CHECK_FALSE(is_refused_after(errc::auth_failed));
  CHECK(connector.patience() == 1);
  CHECK(is_refused_after(errc::auth_failed));
  CHECK(connector.patience() == 2);
  CHECK_FALSE(is_refused_after(errc::peer_rejected));
}

TEST_CASE("leader locator: it tries configured addresses first, and never another scheme") {
  LocatorFixture fixture;
  CHECK(fixture.pong("tls://c").empty());
  CHECK(fixture.pong("tls://c") == "tls://b");
  fixture.locator.fail();
  CHECK(fixture.pong("tls://c") == "tls://c");
  fixture.locator.fail();
  CHECK(fixture.pong("tcp://d").empty());
  CHECK(fixture.pong("tls://b", link_start + 29s).empty());
  CHECK(fixture.pong("tls://b", link_start + 60s) == "tls://b");
}

TEST_CASE("leader locator: it moves once no call is in flight, and gives up after a second (S81)") {
  LocatorFixture fixture;
  fixture.pong("tls://b");
  REQUIRE(fixture.pong("tls://b") == "tls://b");
  PendingCall& call = fixture.calls.add(std::make_shared<node::SendRequest>());
  call.sent = true;
  fixture.locator.logged_in(true, link_start);
  CHECK(fixture.locator.holds_calls());
  CHECK_FALSE(fixture.locator.poll(fixture.calls, link_start + 999ms).has_value());
  SECTION("answered") {
    fixture.calls.erase(call);
    CHECK(fixture.locator.poll(fixture.calls, link_start + 999ms).value().is_logged_in);
  }
  SECTION("not answered") {
    CHECK_FALSE(fixture.locator.poll(fixture.calls, link_start + 1s).value().is_logged_in);
  }
  CHECK_FALSE(fixture.locator.holds_calls());
}

TEST_CASE("server health: moving bytes postpone a stall, and a missing leader matters only to some calls") {
  ServerHealth health;
  health.connected(link_start);
  health.pinged(link_start);
  health.sample({.unsent_bytes = 100}, link_start + 1ms);
  CHECK(health.stalls_at(false) == link_start + 750ms);
  health.sample({.unsent_bytes = 50}, link_start + 2ms);
  CHECK(health.stalls_at(false) == link_start + 751ms);
  health.received(link_start + 3ms);
  health.reported(false, link_start + 1s);
  CHECK(health.stalls_at(false) == SteadyTime::never());
  CHECK(health.stalls_at(true) == link_start + 1'750ms);
  health.moved();
  CHECK(health.stalls_at(true) == link_start + 2'500ms);
}

TEST_CASE("S121 acknowledgements are progress up to the ping, and patience follows the round trip") {
  ServerHealth health;
  health.connected(link_start);
  const auto stall_after = [&](Milliseconds time, std::uint64_t acknowledged) {
    const port::ConnectionProgress network{
        .acknowledged_bytes = acknowledged, .pending_bytes = 200, .round_trip = 1s};
    health.sample({.network = network}, link_start + time);
    health.pinged(link_start + time);
    return health.stalls_at(false) - link_start;
  };
  CHECK(stall_after(0s, 0) == 4s);
  CHECK(stall_after(1s, 100) == 4s);
  CHECK(stall_after(2s, 200) == 5s);
  CHECK(stall_after(3s, 300) == 5s);  // The kernel of a frozen server would acknowledge these too.
}

}  // namespace
}  // namespace peerq::remote
