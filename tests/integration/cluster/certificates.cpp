// Over TLS a peer's certificate determines its identity, from the first message of bootstrapping or joining.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <chrono>
#include <filesystem>
#include <future>
#include <memory>
#include <string>

#include "integration/support/clustered.hpp"
#include "support/net/forwarding.hpp"

namespace peerq::test {
namespace {

using Catch::Matchers::ContainsSubstring;

NodeOptions with_certificate(const Clustered& cluster, std::size_t peer, const CertificateWishes& wishes) {
  NodeOptions options = cluster.options(peer);
  const auto files = cluster.authority().issue("other", wishes);
  options.cluster->tls = {files.certificate, files.key, cluster.authority().file()};
  options.cluster->forming_timeout = 2s;
  return options;
}

/// The peer does not look at its own certificate: it is up to the others to refuse it.
NodeOptions as_impostor(NodeOptions options) {
  options.cluster->transports = {
      std::make_shared<ForwardingTransport>(make_tcp_transport({.tls = options.cluster->tls}))};
  return options;
}

std::string refusal_of(const NodeOptions& options) {
  const auto node = Node::open(options);
  return node ? std::string("opened") : node.error().text();
}

}  // namespace

TEST_CASE(
    "certificates of peers: the id is known before the first open, and lasts as long as the directory") {
  Clustered cluster(1, 1, "tls");
  const std::uint64_t id = peer_id_of(cluster.directory_of(0)).value();
  const NodeOptions options = cluster.options(0);
  cluster.open();
  CHECK(cluster.id_at(0, 0) == id);
  CHECK(peer_id_of(cluster.directory_of(0)).value() == id);
  cluster.close(0);
  std::filesystem::remove_all(cluster.directory_of(0));
  CHECK_THAT(refusal_of(options),
             ContainsSubstring("names urn:peerq:peer:" + std::to_string(id) + ", not peer"));
  CHECK(peer_id_of(cluster.authority().file() + "/below").error() == errc::data_dir_unsupported);
}

TEST_CASE("certificates of peers: a wrong certificate fails open and the error names the required one") {
  Clustered cluster(1, 1, "tls");
  const bool was_open = GENERATE(false, true);
  if (was_open) {
    cluster.open();
    cluster.close(0);
  }
  const std::uint64_t id = peer_id_of(cluster.directory_of(0)).value();
  for (const auto& wrong : {CertificateWishes(), of_peer(id + 1), of_peer(id, "elsewhere.test")}) {
    CHECK_THAT(refusal_of(with_certificate(cluster, 0, wrong)),
               ContainsSubstring("invalid_argument") &&
                   ContainsSubstring("URI:urn:peerq:peer:" + std::to_string(id)));
  }
  NodeOptions trusts_nobody = cluster.options(0);
  trusts_nobody.cluster->tls.authority_file.clear();
  CHECK_THAT(refusal_of(trusts_nobody), ContainsSubstring("needs `authority_file`"));
  CHECK(cluster.open(0));
}

TEST_CASE("certificates of peers: a client or another peer of the host cannot pose as a joining peer") {
  OpenedCluster cluster(2, 1, "tls");
  REQUIRE(cluster.node(0).add_peer(cluster.address(1)));
  for (const auto& wrong : {CertificateWishes(), of_peer(cluster.id_at(0, 0))}) {
    CHECK_THAT(refusal_of(as_impostor(with_certificate(cluster, 1, wrong))), ContainsSubstring("timeout"));
    CHECK(cluster.id_at(0, 1) == 0);
  }
  CHECK(cluster.open(1));
}

TEST_CASE("certificates of peers: no cluster is formed with a founder under another's id") {
  Clustered cluster(2, 2, "tls");
  // The first by address makes the cluster of what the other one answers.
  const std::size_t first = cluster.address(0) < cluster.address(1) ? 0 : 1;
  auto impostor = std::async(std::launch::async, refusal_of,
                             as_impostor(with_certificate(cluster, 1 - first, of_peer(7))));
  NodeOptions honest = cluster.options(first);
  honest.cluster->forming_timeout = 2s;
  CHECK_THAT(refusal_of(honest), ContainsSubstring("the cluster is not formed yet"));
  CHECK_THAT(impostor.get(), ContainsSubstring("the cluster is not formed yet"));
  cluster.open();
}

}  // namespace peerq::test
