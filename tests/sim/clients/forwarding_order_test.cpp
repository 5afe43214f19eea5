// A peer forwards sends over a slow connection to another peer, which repeatedly gains and loses leadership.

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "adapters/calendar/system_calendar.hpp"
#include "adapters/security/body_digest.hpp"
#include "adapters/wire/codec.hpp"
#include "adapters/wire/protocol.hpp"
#include "harness/sim/made_send.hpp"
#include "peerq/transports/inproc.hpp"
#include "remote/client/client.hpp"
#include "sim/scenario.hpp"
#include "support/net/wire.hpp"
#include "support/test_peer.hpp"

namespace peerq::test {
namespace {

constexpr PeerId outsider{9};

struct SlowWay : SimRig {
  SlowWay() {
    const PeerId id(follower + 1);
    peer = std::make_unique<TestPeer>(
        node(follower), TestPeerOptions{.id = id, .address = "inproc://second", .transports = {wire}});
    const std::vector<port::Server> servers{peer->server_at(), {outsider, "inproc://outsider"}};
    peer->authenticator->known().set_committed(servers);
    auto known = std::make_shared<remote::KnownPeers>();
    known->set_committed(servers);
    const remote::PeerRules rules{.cluster = TestPeerOptions().cluster, .self = outsider};
    client = std::make_shared<remote::Client>(
        node::Environment{.clock = scheduler().shared_clock(),
                          .executor = std::make_shared<testkit::SimExecutor>(scheduler()),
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
      after(1ms * i, [this, i] {
        const auto request = made_send(orders, std::to_string(i));
        request->origin = {.session = session, .sequence = i + 1, .principal = {}};
        request->deadline = now() + 30s;
        request->inline_done = true;
        request->on_done = [this](const node::Request& ended) { answers.push_back(ended.error.code); };
        client->submit(request);
      });
    }
  }

  Queue orders = create("orders");
  SessionId session = leading().open_session().value().id();
  std::vector<errc> answers;
  std::shared_ptr<Wire> wire = std::make_shared<Wire>(make_inproc_transport(
      {.executor = std::make_shared<testkit::SimExecutor>(
           scheduler(),
           testkit::SimExecutorOptions{.delays = {.core = {Microseconds(10'000), Microseconds(10'000)}}})}));
  std::unique_ptr<TestPeer> peer;
  std::shared_ptr<remote::Client> client;
};

}  // namespace

TEST_CASE("forwarded sends keep their order while the target gains and loses leadership (S61)") {
  SlowWay rig;
  constexpr std::size_t sends = 900;
  rig.send(sends);
  for (int turn = 0; turn < 4; ++turn) {
    rig.run_for(100ms);
    rig.make_leader(rig.follower);
    rig.run_for(100ms);
    rig.make_leader(rig.first);
  }
  rig.make_leader(rig.follower);
  rig.run_for(5s);
  CHECK(rig.answers == std::vector<errc>(sends, errc::ok));
  CHECK(receive_bodies(rig.queue_at(rig.follower, "orders")) == numbered(sends));
  CHECK(rig.wire->dials() == 1);
}

}  // namespace peerq::test
