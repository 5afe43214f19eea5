// A leader whose process is paused while the other peers elect a new leader, in virtual time.
#include <catch2/catch_test_macros.hpp>
#include <chrono>

#include "api/node_state.hpp"
#include "harness/sim/cluster_clients.hpp"
#include "harness/sim/one_peer.hpp"
#include "peerq/testkit/cluster.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using testkit::SimCluster;

TEST_CASE("a leader that was paused during an election serves no reads from its stale state") {
  SimCluster cluster;
  for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
  const std::size_t first = cluster.leader().value();
  test::ClusterWorld world(cluster);
  const Queue queue = cluster.node(first).create_queue("orders").value();
  world.add(queue);
  auto& scheduler = cluster.scheduler();
  scheduler.run_for(1s);
  test::cut_off(cluster, first);
  const auto stand_still = [&] { scheduler.run_for(5s); };  // the other peers keep running
  detail::Access::state(cluster.node(first))->core().executor().post(port::Lane::core, stand_still);
  scheduler.after(4s, [&] {
    for (std::size_t i = 0; i < cluster.size(); ++i) {
      if (i != first && cluster.serves(i))
        world.queue(i, "orders", 1s)->send_async("new", {}, [](const Result<Sent>&) {});
    }
  });
  scheduler.run_for(100ms);  // returns when the leader resumes
  cluster.heal();

  SECTION("statistics") {
    const auto seen = queue.statistics();
    CHECK((!seen || seen->ready == 1));
  }
  SECTION("receive") {
    const auto got = queue.receive();
    CHECK((!got || got->size() == 1));
  }
  const std::size_t second = cluster.leader().value();
  CHECK(second != first);
  CHECK(world.queue(second, "orders", 1s)->statistics().value().ready == 1);
}
