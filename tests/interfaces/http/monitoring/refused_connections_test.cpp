// The count of the connections that a node's native servers refuse.

#include <catch2/catch_test_macros.hpp>
#include <string>

#include "interfaces/http/support/served_node.hpp"
#include "peerq/client.hpp"
#include "peerq/server.hpp"

namespace peerq::test {

TEST_CASE("http monitoring: a refused native login is counted, and a successful one is not") {
  ServedNode served({.insecure = true});
  served.node.add_user("ann", {.password = "the right password"}).value();
  const Server server = Server::start(served.node, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  const auto log_in = [&server](const char* password) {
    return Client::connect(server.addresses(),
                           {.credentials = {.user = "ann", .password = password, .insecure = true}});
  };
  const auto refused = [&served] {
    const std::string name = "\npeerq_connections_refused_total ";
    const std::string page = served.get("/metrics").body;
    REQUIRE(page.contains(name));
    return std::stoi(page.substr(page.find(name) + name.size()));
  };

  log_in("the right password").value().close().value();
  CHECK(refused() == 0);
  CHECK(log_in("a wrong password").error() == errc::auth_failed);
  CHECK(refused() == 1);
}

}  // namespace peerq::test
