// A network between client and server that breaks and heals.

#include <catch2/catch_test_macros.hpp>
#include <chrono>

#include "integration/faults/sender.hpp"
#include "integration/support/opened.hpp"
#include "peerq/client.hpp"
#include "peerq/server.hpp"
#include "support/net/fault_proxy.hpp"

namespace peerq::test {

namespace {

using Network = FaultProxy::Network;

/// A node and its server, and a client on the other side of a network that can break.
struct Divided {
  SendLedger ledger;
  OpenedNode there;
  /// What is received and given up must be given back: its lease lasts longer than a test.
  Queue queue_there = there.node.create_queue("orders", {.visibility_timeout = 1h}).value();
  Server server = Server::start(there.node, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  FaultProxy network{server.addresses().front()};
  Client client = Client::connect({network.address()}).value();
  Queue queue = client.open_queue("orders").value();

  /// What the caller is told. He must not be kept much longer than he allowed.
  errc send(const std::string& body, Milliseconds timeout) {
    const auto begin = std::chrono::steady_clock::now();
    const auto sent = queue.send(body, {.timeout = timeout});
    CHECK(std::chrono::steady_clock::now() - begin < timeout + 5s);
    ledger.note(body, sent);
    return sent ? errc::ok : sent.error().code;
  }
};

}  // namespace

TEST_CASE("faults: a network that is cut and healed", "[faults]") {
  Divided divided;
  REQUIRE(divided.send("before", wait_limit) == errc::ok);

  SECTION("nothing arrives, neither there nor here") {
    divided.network.become(Network::black_hole);
    CHECK(divided.send("lost on the way", 1s) == errc::outcome_unknown);
    const auto received = divided.queue.receive({.timeout = 200ms});
    REQUIRE(received.error() == errc::timeout);
  }
  SECTION("answers do not come back") {
    divided.network.become(Network::one_way);
    CHECK(divided.send("applied in silence", 1s) == errc::outcome_unknown);
    CHECK(eventually([&] { return divided.queue_there.statistics().value().sent == 2; }));
  }
  SECTION("connections are reset and refused") {
    divided.network.become(Network::refusing);
    // The first may still have gone into the old connection.
    CHECK(divided.send("perhaps lost", 200ms) != errc::ok);
    CHECK(divided.send("never sent", 200ms) == errc::unreachable);
  }

  divided.network.become(Network::healthy);
  CHECK(divided.send("after", wait_limit) == errc::ok);
  CHECK(divided.ledger.compare(divided.queue_there) == "");
}

TEST_CASE("faults: sends whose answers are lost are made again and applied once", "[faults]") {
  Divided divided;
  SteadySenders senders;
  for (int i = 0; i < 20; ++i) {
    senders.push_back(std::make_shared<SteadySender>(divided.queue, std::to_string(i), divided.ledger));
    senders.back()->send_next();
  }
  for (int cut = 0; cut < 20; ++cut) {
    INFO("cut " << cut);
    REQUIRE(all_go_on(senders));
    divided.network.become(Network::one_way);
    // Every sender waits for the answer to a send that was applied.
    REQUIRE(eventually([&] {
      return divided.queue_there.statistics().value().sent >= divided.ledger.count() + senders.size();
    }));
    divided.network.reset();
    divided.network.become(Network::healthy);
  }
  REQUIRE(all_stop(senders));
  CHECK(divided.ledger.count(errc::ok) == divided.ledger.count());
  CHECK(divided.ledger.compare(divided.queue_there) == "");
}

}  // namespace peerq::test
