// A peer forwards sends over a slow connection to another peer, which repeatedly gains and loses leadership.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "adapters/calendar/system_calendar.hpp"
#include "adapters/security/body_digest.hpp"
#include "adapters/wire/codec.hpp"
#include "adapters/wire/protocol.hpp"
#include "harness/sim/made_send.hpp"
#include "node/remote/client/client.hpp"
#include "peerq/testkit/cluster.hpp"
#include "peerq/transports/inproc.hpp"
#include "support/net/wire.hpp"
#include "support/test_peer.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

constexpr PeerId outsider{9};

struct SlowWay {
  SlowWay() {
    for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
    first = cluster.leader().value();
    second = (first + 1) % cluster.size();
    orders.emplace(cluster.node(first).create_queue("orders").value());
    session = cluster.node(first).open_session().value().id();
    const PeerId id(second + 1);
    peer = std::make_unique<TestPeer>(
        cluster.node(second), TestPeerOptions{.id = id, .address = "inproc://second", .transports = {wire}});
    const std::vector<port::Server> servers{peer->server_at(), {outsider, "inproc://outsider"}};
    peer->authenticator->known().set_committed(servers);
    auto known = std::make_shared<remote::KnownPeers>();
    known->set_committed(servers);
    const remote::PeerRules rules{.cluster = TestPeerOptions().cluster, .self = outsider};
    client = std::make_shared<remote::Client>(
        node::Environment{.clock = cluster.scheduler().shared_clock(),
                          .executor = std::make_shared<testkit::SimExecutor>(cluster.scheduler()),
                          .codec = wire::make_codec(),
                          .digest = security::make_body_digest(),
                          .calendar = calendar::make_calendar(),
                          .observer = std::make_shared<Observer>()},
        remote::ClientConfig{.protocol = wire::make_protocol_codec(),
                             .entropy = std::make_shared<testkit::SeededEntropy>(1),
                             .identification = remote::make_peer_identification(
                                 std::make_shared<remote::PeerAuthenticator>(rules, std::move(known))),
                             .forwards = true,
                             .transports = {wire},
                             .addresses = {}});
    client->redirect({"inproc://second"});
  }
  ~SlowWay() { client->shut(); }

  /// Schedules one send per millisecond, starting now.
  void send(std::size_t count) {
    for (std::size_t i = 0; i < count; ++i) {
      cluster.scheduler().after(1ms * i, [this, i] {
        const auto request = made_send(*orders, std::to_string(i));
        request->origin = {.session = session, .sequence = i + 1, .principal = {}};
        request->deadline = cluster.scheduler().now() + 30s;
        request->inline_done = true;
        request->on_done = [this](const node::Request& ended) { answers.push_back(ended.error.code); };
        client->submit(request);
      });
    }
  }

  void let_lead(std::size_t who) {
    REQUIRE(cluster.node(cluster.leader().value()).transfer_leadership(who + 1));
  }

  testkit::SimCluster cluster;
  std::size_t first = 0;
  std::size_t second = 0;
  std::optional<Queue> orders;
  SessionId session;
  std::vector<errc> answers;
  std::shared_ptr<Wire> wire = std::make_shared<Wire>(make_inproc_transport(
      {.executor = std::make_shared<testkit::SimExecutor>(
           cluster.scheduler(),
           testkit::SimExecutorOptions{.delays = {.core = {Microseconds(10'000), Microseconds(10'000)}}})}));
  std::unique_ptr<TestPeer> peer;
  std::shared_ptr<remote::Client> client;
};

}  // namespace

TEST_CASE("forwarded sends keep their order while the target gains and loses leadership (S61)") {
  SlowWay way;
  constexpr std::size_t sends = 900;
  way.send(sends);
  for (int turn = 0; turn < 4; ++turn) {
    way.cluster.scheduler().run_for(100ms);
    way.let_lead(way.second);
    way.cluster.scheduler().run_for(100ms);
    way.let_lead(way.first);
  }
  way.let_lead(way.second);
  way.cluster.scheduler().run_for(5s);
  CHECK(way.answers == std::vector<errc>(sends, errc::ok));
  std::vector<std::string> bodies;
  const Queue orders = way.cluster.node(way.second).open_queue("orders").value();
  const auto got = orders.receive({.max_messages = 1'000}).value();
  for (const auto& delivery : got) bodies.emplace_back(delivery.body());
  std::vector<std::string> expected;
  for (std::size_t i = 0; i < sends; ++i) expected.push_back(std::to_string(i));
  CHECK(bodies == expected);
  CHECK(way.wire->dials() == 1);
}

}  // namespace peerq::test
