// The rules for SQS clients in a simulated cluster that is being upgraded.

#include "peerq/sqs_rules.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <string>

#include "peerq/testkit/cluster.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

struct SqsRulesCluster : testkit::SimCluster {
  SqsRulesCluster() : SimCluster({.peers = 3, .full_stack = true}) {}

  Queue open(std::size_t peer, std::string_view name) {
    return with_sqs_rules(node(peer).open_queue(name).value());
  }

  /// Sends a message, receives it twice, and deletes it with the first receipt.
  errc delete_with_earlier_receipt(std::size_t peer) {
    const Queue queue = open(peer, "jobs");
    queue.purge().value();
    queue.send("slow").value();
    const std::string earlier = queue.receive({.wait = 1s}).value().at(0).receipt();
    REQUIRE(queue.receive({.wait = 5s}).value().at(0).receipt() != earlier);
    const errc code = queue.erase(earlier).error().code;
    CHECK(queue.statistics().value().in_flight == (code == errc::ok ? 0 : 1));
    return code;
  }

  /// Sends a message, purges the queue, and sends the message again. Returns how many are then stored.
  std::uint64_t resend_after_purge(std::size_t peer, const std::string& body) {
    const Queue queue = open(peer, "ordered");
    queue.send(body, {.group_id = "g"}).value();
    queue.purge().value();
    queue.send(body, {.group_id = "g"}).value();
    return queue.statistics().value().ready;
  }
};

TEST_CASE("S87 SQS clients get peerq's rules until the last peer is upgraded, and then those of SQS") {
  const std::size_t asked = GENERATE(0U, 1U);  // the leader, or a follower
  constexpr std::size_t older = 2;
  SqsRulesCluster cluster;
  cluster.set_versions(older, {.newest = engine::entry_version_sqs_rules - 1});
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) REQUIRE(cluster.start(peer));
  REQUIRE(cluster.node(cluster.leader().value()).transfer_leadership(1));
  cluster.node(0).create_queue("jobs", {.visibility_timeout = 1s}).value();
  cluster.node(0)
      .create_queue("ordered", {.type = QueueType::fifo, .content_based_deduplication = true})
      .value();

  CHECK(cluster.delete_with_earlier_receipt(asked) == errc::stale_receipt);
  CHECK(cluster.resend_after_purge(asked, "before") == 0);
  cluster.scheduler().run_for(2s);
  CHECK(cluster.observer(older).times(NodeEvent::shard_stopped) == 0);  // it could read every entry

  REQUIRE(cluster.close(older));
  cluster.set_versions(older, {});
  REQUIRE(cluster.start(older));
  cluster.scheduler().run_for(5s);
  CHECK(cluster.delete_with_earlier_receipt(asked) == errc::ok);
  CHECK(cluster.resend_after_purge(asked, "after") == 1);
}

}  // namespace
}  // namespace peerq::test
