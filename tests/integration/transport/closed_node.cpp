// A server that outlives its node.

#include <catch2/catch_test_macros.hpp>

#include "peerq/client.hpp"
#include "peerq/node.hpp"
#include "peerq/server.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

TEST_CASE("a client continues at another server when the node of its own has closed (S22)", "[transport]") {
  const TemporaryDirectory directory;
  Node closing = Node::open({.data_dir = directory.inside("closing")}).value();
  Node staying = Node::open({.data_dir = directory.inside("staying")}).value();
  REQUIRE(staying.create_queue("jobs"));
  const Server first = Server::start(closing, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  const Server second = Server::start(staying, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  Client client = Client::connect({first.addresses().front(), second.addresses().front()}).value();
  REQUIRE(closing.close());
  CHECK(client.open_queue("jobs").error() == errc::ok);
}

}  // namespace
}  // namespace peerq::test
