// A follower forwards a large send over a slow link, in virtual time.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstddef>
#include <string>
#include <vector>

#include "node/routing/leader_clients.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// Two clients of one follower. A large message needs half a second on each link of the leader.
struct ClientsBehindSlowLink {
  static constexpr std::size_t large = routing::LeaderClients::small_send_bytes_max + 1;

  explicit ClientsBehindSlowLink(bool is_spread) {
    for (std::size_t peer = 0; peer < cluster.size(); ++peer) REQUIRE(cluster.start(peer));
    leader = cluster.leader().value();
    Node& node = cluster.node(leader);
    QueueOptions options{.max_message_size = 2 * large};
    if (is_spread) {
      options.placement = QueuePlacement::spread;
      options.partitions = 1;
    }
    REQUIRE(node.create_queue("jobs", options));
    REQUIRE(node.add_user("ann", {.administrator = true}));
    cluster.scheduler().run_for(2s);
    if (is_spread) leader = node.cluster_status().value().shards.at(0).leader - 1;
    follower = (leader + 1) % cluster.size();
    for (int i = 0; i < 2; ++i) {
      clients.push_back(cluster.connect("ann", {follower}).value());
      queues.push_back(clients.back().open_queue("jobs").value());
      REQUIRE(queues.back().send("opens the session"));
      REQUIRE(queues.back().receive_and_delete().value().size() == 1);
    }
    cluster.set_rate(leader, 2 * large);
  }

  void begin_send(std::size_t client, std::size_t bytes) {
    queues.at(client).send_async(std::string(bytes, 'x'), {.group_id = "g"},
                                 [this](const Result<Sent>& sent) { results.push_back(sent.error().code); });
  }

  /// Expects that all sends succeed, and that their messages are stored once and in this order.
  void check_stored(const std::vector<std::size_t>& sizes) {
    cluster.scheduler().run_for(10s);
    CHECK(results == std::vector<errc>(sizes.size(), errc::ok));
    std::vector<std::size_t> stored;
    for (std::size_t i = 0; i <= sizes.size(); ++i) {
      const auto received = queues.front().receive_and_delete().value();
      for (const auto& message : received) stored.push_back(message.body().size());
    }
    CHECK(stored == sizes);
  }

  std::vector<errc> results;
  testkit::SimCluster cluster{{.full_stack = true, .spread = true}};
  std::size_t leader = 0;
  std::size_t follower = 0;
  std::vector<Client> clients;
  std::vector<Queue> queues;
};

TEST_CASE("while a large send is forwarded, the sends of other clients pass it, but not those of its own") {
  constexpr std::size_t large = ClientsBehindSlowLink::large;
  ClientsBehindSlowLink test(GENERATE(false, true));
  test.begin_send(0, large);
  test.begin_send(0, 1);
  test.cluster.scheduler().run_for(50ms);
  test.begin_send(1, 2);
  test.cluster.scheduler().run_for(300ms);
  CHECK(test.results.size() == 1);
  test.check_stored({2, large, 1});
}

TEST_CASE("a large forwarded send does not overtake the earlier sends of its client (S61)") {
  constexpr std::size_t large = ClientsBehindSlowLink::large;
  ClientsBehindSlowLink test(GENERATE(false, true));
  const std::vector<std::size_t> sizes{large - 2'000, large - 1'000, large, 1};
  for (const std::size_t size : sizes) test.begin_send(0, size);
  test.check_stored(sizes);
}

TEST_CASE("a large forwarded send keeps its place when the leader changes (S61)") {
  constexpr std::size_t large = ClientsBehindSlowLink::large;
  ClientsBehindSlowLink test(false);
  // The forwarding peer itself, or the third one.
  const std::size_t successor = (test.follower + GENERATE(0U, 1U)) % test.cluster.size();
  test.begin_send(0, large);
  test.begin_send(0, 1);
  test.cluster.scheduler().run_for(50ms);
  REQUIRE(test.cluster.node(test.leader).transfer_leadership(successor + 1));
  test.begin_send(0, 2);
  test.check_stored({large, 1, 2});
}

}  // namespace
}  // namespace peerq::test
