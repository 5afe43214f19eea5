// Disk errors during a checkpoint, or while a queue is created or deleted. Creating or deleting a queue takes
// a catalog entry and then an entry in the queue's shard. The caller gets a reply even if the second fails.
#include <catch2/catch_test_macros.hpp>

#include "peerq/testkit/node.hpp"

namespace peerq::testkit {
namespace {

using namespace std::chrono_literals;

/// Calls `then` while the commit with this number is in progress.
void during_commit(Simulation& simulation, std::uint64_t number, std::function<void()> then) {
  if (simulation.disk().facts().commits >= number) return then();
  simulation.scheduler().after(10us, [&simulation, number, then = std::move(then)]() mutable {
    during_commit(simulation, number, std::move(then));
  });
}

TEST_CASE("creating or deleting a queue fails with node_failed if the shard's sync fails") {
  Simulation simulation;
  auto node = open_node(simulation).value();
  REQUIRE(node.create_queue("first"));
  SECTION("create") {
    const auto commits = simulation.disk().facts().commits;
    during_commit(simulation, commits + 2, [&] { simulation.disk().fail_next_sync(); });
    const auto created = node.create_queue("second");
    REQUIRE_FALSE(created);
    CHECK(created.error() == errc::node_failed);
  }
  SECTION("delete") {
    simulation.run_for(1s);
    const auto commits = simulation.disk().facts().commits;
    during_commit(simulation, commits + 2, [&] { simulation.disk().fail_next_sync(); });
    const auto deleted = node.delete_queue("first");
    REQUIRE_FALSE(deleted);
    CHECK(deleted.error() == errc::node_failed);
  }
}

TEST_CASE("creating a queue on a full disk returns outcome_unknown, and completes once there is space") {
  Simulation simulation;
  auto node = open_node(simulation).value();
  REQUIRE(node.create_queue("first"));
  simulation.run_for(1s);
  const auto commits = simulation.disk().facts().commits;
  during_commit(simulation, commits + 1, [&] { simulation.disk().set_full(true); });
  const auto created = node.create_queue("second");
  REQUIRE_FALSE(created);
  CHECK(created.error() == errc::outcome_unknown);
  simulation.disk().set_full(false);
  simulation.run_for(1s);
  CHECK(node.open_queue("second"));
}

TEST_CASE("a failed checkpoint write stops the node and loses no data") {
  Simulation simulation;
  {
    auto node = open_node(simulation).value();
    const auto queue = node.create_queue("work").value();
    const auto other = node.create_queue("other", {.durability = Durability::interval}).value();
    REQUIRE(queue.send("acknowledged"));
    simulation.disk().fail_next_checkpoint();
    const auto closed = node.close();
    REQUIRE_FALSE(closed);
    CHECK(closed.error() == errc::node_failed);
    CHECK(simulation.observer()->count(NodeEvent::node_failed) == 1);
  }
  simulation.boot();
  auto node = open_node(simulation).value();
  const auto received = node.open_queue("work").value().receive().value();
  REQUIRE(received.size() == 1);
  CHECK(received[0].body() == "acknowledged");
  CHECK(node.open_queue("other"));
}

}  // namespace
}  // namespace peerq::testkit
