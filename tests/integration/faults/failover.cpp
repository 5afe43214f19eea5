// A client that knows two servers, one of which can no longer be reached.

#include <catch2/catch_test_macros.hpp>

#include "integration/support/opened.hpp"
#include "peerq/client.hpp"
#include "peerq/server.hpp"
#include "support/net/fault_proxy.hpp"

namespace peerq::test {

TEST_CASE("faults: a call that meets a dead network is made at the next server, within its usual timeout",
          "[faults]") {
  OpenedNode there;
  const Server server =
      Server::start(there.node, {"tcp://127.0.0.1:0", "tcp://127.0.0.1:0"}, {.insecure = true}).value();
  FaultProxy first(server.addresses()[0]);
  Client client = Client::connect({first.address(), server.addresses()[1]}).value();
  const Queue queue = client.create_queue("orders").value();
  REQUIRE(queue.send("before"));

  first.become(FaultProxy::Network::black_hole);
  REQUIRE(queue.send("after"));

  const auto received = queue.receive({.max_messages = 10}).value();
  REQUIRE(received.size() == 2);
  CHECK(received[1].body() == "after");
}

}  // namespace peerq::test
