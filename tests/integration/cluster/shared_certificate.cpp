// With `auto_join`, all peers may have one wildcard certificate.

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <future>
#include <string>
#include <vector>

#include "integration/support/opened.hpp"
#include "peerq/node.hpp"
#include "peerq/users.hpp"
#include "support/certificates.hpp"
#include "support/eventually.hpp"
#include "support/net/local_peers.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {

TEST_CASE(
    "certificates of peers: with auto_join, peers form and join a cluster with one wildcard certificate") {
  const TemporaryDirectory directory;
  const Authority authority(directory.path(), "authority");
  const CertificateFiles files = authority.issue("all", {"peers", "DNS:*.peers.test"});
  const TlsOptions tls{files.certificate, files.key, authority.file()};
  const auto to_loopback = [](const std::string&) -> Result<std::vector<std::string>> {
    return std::vector<std::string>{"127.0.0.1"};
  };
  REQUIRE(create_login_key(directory.inside("cluster.key")));
  std::vector<NodeOptions> options;
  std::vector<std::string> listed;
  for (const std::string name : {"a", "b", "c", "d"}) {
    const std::string port = free_port();
    options.push_back(
        {.data_dir = directory.inside(name),
         .cluster = ClusterOptions{.address = "tls://" + name + ".peers.test:" + port,
                                   .listen = "tls://127.0.0.1:" + port,
                                   .key_file = directory.inside("cluster.key"),
                                   .transports = {make_tcp_transport({.tls = tls, .look_up = to_loopback})},
                                   .auto_join = true}});
    if (listed.size() < 3) listed.push_back(options.back().cluster->address);
  }
  for (NodeOptions& one : options) one.cluster->peers = listed;

  NodeOptions uncovered = options.back();
  uncovered.cluster->address = "tls://d.other.test:7400";
  CHECK_THAT(Node::open(uncovered).error().detail,
             Catch::Matchers::ContainsSubstring("does not match the peer's address"));
  NodeOptions not_opted_in = options.back();
  not_opted_in.cluster->auto_join = false;
  CHECK_THAT(Node::open(not_opted_in).error().detail,
             Catch::Matchers::ContainsSubstring("URI:urn:peerq:peer:"));

  std::vector<std::future<Result<Node>>> openings;
  for (const NodeOptions& one : options) openings.push_back(std::async(std::launch::async, &Node::open, one));
  std::vector<Node> nodes;
  for (auto& opening : openings) nodes.push_back(opening.get().value());
  REQUIRE(nodes.front().create_queue("orders").value().send("one"));
  CHECK(nodes.back().open_queue("orders").value().statistics().value().ready == 1);
  CHECK(nodes.back().leave_cluster(wait_limit));
}

TEST_CASE("leave_cluster: a single node has no cluster to leave") {
  OpenedNode opened;
  CHECK(opened.node.leave_cluster().error() == errc::not_supported);
  REQUIRE(opened.node.close());
  CHECK(opened.node.leave_cluster().error() == errc::closed);
}

}  // namespace peerq::test
