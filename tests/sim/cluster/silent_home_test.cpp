// A receive from several queues, of which one is stored on a peer that does not answer (S27, S82).

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <vector>

#include "peerq/testkit/cluster.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// Peer 0 leads and receives. `orders` is replicated, and only peer 1 stores `cache`.
struct QueuesWithHome {
  QueuesWithHome() {
    for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
    REQUIRE(cluster.node(cluster.leader().value()).transfer_leadership(1));
    REQUIRE(cluster.node(1).create_queue("cache", {.durability = Durability::memory}));
    queues.push_back({cluster.node(0).create_queue("orders").value()});
    queues.push_back({cluster.node(0).open_queue("cache").value()});
    REQUIRE(cache().statistics());
  }
  const Queue& orders() const { return queues[0].queue; }
  const Queue& cache() const { return queues[1].queue; }
  SteadyTime now() { return cluster.scheduler().now(); }
  Result<std::vector<Delivery>> receive(const ReceiveOptions& options) {
    return cluster.node(0).receive_from(queues, options);
  }

  testkit::SimCluster cluster{{.full_stack = true}};
  std::vector<WeightedQueue> queues;
};

TEST_CASE("receive_from passes over a home that is dead or frozen, and returns live leases (S27)") {
  QueuesWithHome scene;
  if (GENERATE(true, false)) {
    scene.cluster.kill(1);
  } else {
    scene.cluster.set_paused(1, true);
  }
  const Milliseconds lease = GENERATE(Milliseconds(400), Milliseconds(30'000));
  const SteadyTime start = scene.now();
  for (int round = 0; round < 10; ++round) {
    REQUIRE(scene.orders().send("order"));
    const auto received = scene.receive({.max_messages = 10, .visibility_timeout = lease}).value();
    REQUIRE(received.size() == 1);
    REQUIRE(received[0].lease_left() > lease / 2);
    REQUIRE(received[0].erase());
  }
  CHECK(scene.now() - start < 2s);

  const SteadyTime empty_from = scene.now();
  CHECK(scene.receive({}).value().empty());
  CHECK(scene.receive({.wait = 3s}).value().empty());
  CHECK(scene.now() - empty_from < 6s);
}

TEST_CASE("a waiting receive_from is served while a home is frozen, and by that home afterwards (S27)") {
  QueuesWithHome scene;
  REQUIRE(scene.cache().send("cached"));
  scene.cluster.set_paused(1, true);
  REQUIRE(scene.orders().send("order", {.delay = 2s}));
  const SteadyTime start = scene.now();
  CHECK(scene.receive({.wait = 20s}).value().at(0).body() == "order");
  CHECK(scene.now() - start < 2'500ms);

  scene.cluster.set_paused(1, false);
  const Delivery cached = scene.receive({.wait = 10s}).value().at(0);
  CHECK(cached.body() == "cached");
  CHECK(cached.receive_count() == 1);
}

TEST_CASE("receive_from fails at its one deadline if no queue answers (S27)") {
  QueuesWithHome scene;
  scene.cluster.kill(1);
  scene.cluster.kill(2);
  scene.cluster.scheduler().run_for(5s);
  const SteadyTime start = scene.now();
  CHECK(scene.receive({.wait = 2s, .timeout = 3s}).error() == errc::no_quorum);
  CHECK(scene.now() - start < 5'100ms);
}

}  // namespace
}  // namespace peerq::test
