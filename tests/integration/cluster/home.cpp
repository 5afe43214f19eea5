// Queues of a cluster that are stored on a single peer (S82), over each transport.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <string>

#include "integration/support/clustered.hpp"
#include "support/eventually.hpp"

namespace peerq::test {

TEST_CASE("queues that live on one peer are reached from all, and wait for it while it is away (S82)",
          "[cluster]") {
  OpenedCluster cluster;
  const std::size_t home = cluster.follower();
  const std::size_t other = (home + 1) % 3;
  const Queue cache = cluster.node(home).create_queue("cache", {.durability = Durability::memory}).value();
  REQUIRE(cluster.node(home).create_queue("log", {.durability = Durability::interval}));
  CHECK(cache.options().value().home == cluster.id_at(home, home));
  REQUIRE(cache.send("here"));
  const Queue from_other = cluster.node(other).open_queue("cache").value();
  CHECK(next_body(from_other) == "here");
  for (std::size_t i = 0; i < 3; ++i) {
    const Queue queue = cluster.node(i).open_queue("cache").value();
    for (int n = 0; n < 20; ++n) REQUIRE(queue.send(std::to_string(n)));
    for (int n = 0; n < 20; ++n) REQUIRE(next_body(from_other) == std::to_string(n));
  }
  REQUIRE(cluster.node(other).open_queue("log").value().send("kept"));
  REQUIRE(from_other.send("lost"));

  cluster.close(home);
  const auto sent = from_other.send("nobody there", {.timeout = 1s});
  REQUIRE(sent.error() == errc::no_quorum);
  CHECK(sent.error().detail.contains("which does not answer"));
  REQUIRE(cluster.open(home));
  CHECK(next_body(from_other, 0s) == "nothing");
  REQUIRE(from_other.send("again"));
  CHECK(next_body(cluster.node(home).open_queue("cache").value()) == "again");
  CHECK(next_body(cluster.node(other).open_queue("log").value()) == "kept");
}

TEST_CASE("a client of any peer uses a queue that lives on another, and makes each call once (S18, S82)",
          "[cluster]") {
  OpenedCluster cluster;
  cluster.admit_client();
  const std::size_t home = cluster.follower();
  const std::size_t other = (home + 1) % 3;
  REQUIRE(cluster.node(home).create_queue("cache", {.durability = Durability::memory}));
  auto client = cluster.connect({other}).value();
  const Queue queue = client.open_queue("cache").value();
  for (int n = 0; n < 50; ++n) REQUIRE(queue.send(std::to_string(n)));
  for (int n = 0; n < 50; ++n) REQUIRE(next_body(queue) == std::to_string(n));
  const Session session = client.open_session().value();
  const auto first = queue.in(session.request(1)).send("once").value();
  CHECK(queue.in(session.request(1)).send("once").value().id == first.id);
  CHECK(queue.statistics().value().ready == 1);
  REQUIRE(client.delete_queue("cache"));
  CHECK(eventually([&] {
    const auto sent = queue.send("late");
    return !sent && sent.error() == errc::queue_deleted;
  }));
  CHECK(client.close());
}

}  // namespace peerq::test
