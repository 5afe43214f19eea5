// Every peer of a cluster returns its disk space after a drain, while the cluster serves.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <string>
#include <thread>
#include <vector>

#include "harness/storage/disk_usage.hpp"
#include "integration/support/clustered.hpp"
#include "peerq/peerq.hpp"

namespace peerq::test {
namespace {

TEST_CASE("every peer returns its disk space after a drain, and keeps what is left", "[shrink][heavy]") {
  // The reserves, and the entries that a peer keeps for followers that are slightly behind.
  constexpr std::uint64_t settled_bytes_max = std::uint64_t{48} << 20;
  OpenedCluster cluster;
  Node& leader = cluster.node(cluster.leader());
  const Queue queue = leader.create_queue("orders").value();
  const std::vector<Message> batch(20, Message{std::string(100'000, 'b'), {}});
  for (int i = 0; i < 40; ++i) REQUIRE(queue.send_each(batch).has_value());
  leader.create_queue("other").value().send("old").value();
  for (std::size_t peer = 0; peer < 3; ++peer)
    REQUIRE(disk_usage(cluster.directory_of(peer)) > 2 * settled_bytes_max);
  REQUIRE(queue.purge().value() == 800);

  for (std::size_t peer = 0, rounds = 0; peer < 3; ++rounds) {
    CAPTURE(peer, disk_usage(cluster.directory_of(peer)));
    REQUIRE(rounds < 2'000);
    REQUIRE(queue.send("trickle").has_value());
    REQUIRE(next_body(queue) == "trickle");
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
    if (disk_usage(cluster.directory_of(peer)) < settled_bytes_max) ++peer;
  }
  for (std::size_t peer = 0; peer < 3; ++peer) cluster.close(peer);
  for (std::size_t peer = 0; peer < 3; ++peer)
    CHECK(inspect(cluster.directory_of(peer), {.check = true}).value().damage_count == 0);
  cluster.open();
  CHECK(next_body(cluster.node(cluster.leader()).open_queue("other").value()) == "old");
}

}  // namespace
}  // namespace peerq::test
