// Access keys, the monitor right and imported pasts in a simulated cluster.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <string>
#include <vector>

#include "api/node_state.hpp"
#include "peerq/import.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {
namespace {

struct AccessKeyCluster : testkit::SimCluster {
  AccessKeyCluster() : SimCluster({.peers = 3, .full_stack = true}) {}

  void start_all() {
    for (std::size_t peer = 0; peer < size(); ++peer) REQUIRE(start(peer));
    REQUIRE(node(leader().value()).add_user("ann"));
  }
  /// Returns the secret that the peer's own copy of the users has for this id, or an empty text.
  std::string secret_at(std::size_t peer, std::string_view id) {
    scheduler().run_for(std::chrono::seconds(2));
    const auto key = detail::Access::state(node(peer))->core().permissions()->find_access_key(id);
    return key ? std::string(key->secret) : "";
  }
};

TEST_CASE("an access key reaches every peer, and can be removed after the leader has failed") {
  AccessKeyCluster cluster;
  cluster.start_all();
  const std::size_t first = cluster.leader().value();
  const std::size_t other = (first + 1) % 3;
  const AccessKey key = cluster.node(other).add_access_key("ann").value();
  for (std::size_t peer = 0; peer < 3; ++peer) CHECK(cluster.secret_at(peer, key.id) == key.secret);

  cluster.kill(first);
  CHECK(cluster.node(other).remove_access_key("ann", key.id).error() == errc::ok);
  CHECK(cluster.node(other).add_access_key("ann", {.id = "next", .secret = "a-long-enough-secret"}).error() ==
        errc::ok);
  REQUIRE(cluster.start(first));
  for (std::size_t peer = 0; peer < 3; ++peer) {
    CHECK(cluster.secret_at(peer, "next") == "a-long-enough-secret");
    CHECK(cluster.secret_at(peer, key.id).empty());
  }
}

TEST_CASE("the monitor right and the pasts of messages outlast the leader") {
  AccessKeyCluster cluster;
  cluster.start_all();
  const Queue queue = cluster.node(1).create_queue("orders").value();
  const std::vector<Message> messages{{.body = "stuck"}};
  const std::vector<MessagePast> pasts{{.receive_count = 3, .parked = true}};
  CHECK(cluster.node(1).grant("ann", "*", Right::monitor).error() == errc::ok);
  const MessageId id = send_with_pasts(queue, messages, pasts, {}).value().at(0).value().id;

  const std::size_t first = cluster.leader().value();
  cluster.kill(first);
  Node& survivor = cluster.node((first + 1) % 3);
  const MessageSummary stored = survivor.open_queue("orders").value().get(id).value();
  CHECK(stored.status == MessageStatus::parked);
  CHECK(stored.receive_count == 3);
  CHECK(survivor.revoke("ann", "*", Right::monitor).error() == errc::ok);
}

}  // namespace
}  // namespace peerq::test
