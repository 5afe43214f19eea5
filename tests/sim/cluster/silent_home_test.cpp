// A receive from several queues, of which one is stored on a peer that does not answer (S27, S82).

#include <vector>

#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

/// Peer 0 leads and receives. `orders` is replicated, and only peer 1 stores `cache`.
struct QueuesWithHome : SimRig {
  QueuesWithHome() : SimRig({.full_stack = true}) {
    make_leader(0);
    REQUIRE(node(1).create_queue("cache", {.durability = Durability::memory}));
    queues.push_back({node(0).create_queue("orders").value()});
    queues.push_back({queue_at(0, "cache")});
    REQUIRE(cache().statistics());
  }
  const Queue& orders() const { return queues[0].queue; }
  const Queue& cache() const { return queues[1].queue; }
  Result<std::vector<Delivery>> receive(const ReceiveOptions& options) {
    return node(0).receive_from(queues, options);
  }

  std::vector<WeightedQueue> queues;
};

TEST_CASE("receive_from passes over a home that is dead or frozen, and returns live leases (S27)") {
  QueuesWithHome rig;
  if (GENERATE(true, false)) {
    rig.kill(1);
  } else {
    rig.set_paused(1, true);
  }
  const Milliseconds lease = GENERATE(Milliseconds(400), Milliseconds(30'000));
  const SteadyTime start = rig.now();
  for (int round = 0; round < 10; ++round) {
    REQUIRE(rig.orders().send("order"));
    const auto received = rig.receive({.max_messages = 10, .visibility_timeout = lease}).value();
    REQUIRE(received.size() == 1);
    REQUIRE(received[0].lease_left() > lease / 2);
    REQUIRE(received[0].erase());
  }
  CHECK(rig.now() - start < 2s);

  const SteadyTime empty_from = rig.now();
  CHECK(rig.receive({}).value().empty());
  CHECK(rig.receive({.wait = 3s}).value().empty());
  CHECK(rig.now() - empty_from < 6s);
}

TEST_CASE("a waiting receive_from is served while a home is frozen, and by that home afterwards (S27)") {
  QueuesWithHome rig;
  REQUIRE(rig.cache().send("cached"));
  rig.set_paused(1, true);
  REQUIRE(rig.orders().send("order", {.delay = 2s}));
  const SteadyTime start = rig.now();
  CHECK(rig.receive({.wait = 20s}).value().at(0).body() == "order");
  CHECK(rig.now() - start < 2'500ms);

  rig.set_paused(1, false);
  const Delivery cached = rig.receive({.wait = 10s}).value().at(0);
  CHECK(cached.body() == "cached");
  CHECK(cached.receive_count() == 1);
}

TEST_CASE("receive_from fails at its one deadline if no queue answers (S27)") {
  QueuesWithHome rig;
  rig.kill(1);
  rig.kill(2);
  rig.run_for(5s);
  const SteadyTime start = rig.now();
  CHECK(rig.receive({.wait = 2s, .timeout = 3s}).error() == errc::no_quorum);
  CHECK(rig.now() - start < 5'100ms);
}

}  // namespace
}  // namespace peerq::test
