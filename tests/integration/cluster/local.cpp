// Peers of one machine that reach each other over shared memory, whatever their addresses are.

#include <catch2/catch_test_macros.hpp>
#include <map>
#include <string>
#include <thread>
#include <vector>

#include "peerq/node.hpp"
#include "peerq/users.hpp"
#include "support/eventually.hpp"
#include "support/net/local_peers.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {

TEST_CASE("peers of one machine take the way that is theirs") {
  const TemporaryDirectory directory;
  const std::string key = directory.inside("cluster.key");
  REQUIRE(create_login_key(key));
  // Nothing listens at these addresses, so only the other transport works.
  const std::vector<std::string> addresses{"tcp://127.0.0.1:" + free_port(),
                                           "tcp://127.0.0.1:" + free_port()};
  const std::map<std::string, std::string> local{{addresses[0], "shm://" + directory.inside("a")},
                                                 {addresses[1], "shm://" + directory.inside("b")}};
  const auto open = [&](std::size_t peer) {
    ClusterOptions cluster;
    cluster.address = addresses[peer];
    cluster.listen = "tcp://127.0.0.1:0";
    cluster.peers = addresses;
    cluster.local_addresses = local;
    cluster.key_file = key;
    return Node::open({.data_dir = directory.inside(std::to_string(peer)), .cluster = std::move(cluster)});
  };
  Result<Node> second = Error(errc::closed);
  std::thread other([&] { second = open(1); });
  Result<Node> first = open(0);
  other.join();
  REQUIRE(first);
  REQUIRE(second);
  REQUIRE(first->create_queue("orders"));
  REQUIRE(second->open_queue("orders").value().send("by the other way"));
  const auto received = first->open_queue("orders").value().receive({.wait = wait_limit}).value();
  REQUIRE(received.size() == 1);
  CHECK(received.front().body() == "by the other way");
  REQUIRE(received.front().erase());
  CHECK(second->close());
}

TEST_CASE("a way between peers of one machine needs a transport") {
  const TemporaryDirectory directory;
  const auto node = Node::open({.data_dir = directory.inside("data"),
                                .cluster = ClusterOptions{.address = "shm://" + directory.inside("a"),
                                                          .peers = {"shm://" + directory.inside("a")},
                                                          .local_addresses = {{"x", "pigeon://b"}}}});
  REQUIRE(node.error() == errc::invalid_argument);
  CHECK(node.error().detail.contains("pigeon://b"));
}

}  // namespace peerq::test
