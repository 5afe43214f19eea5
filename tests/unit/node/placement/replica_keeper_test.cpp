// The life of a replica's store, from its creation to the retirement of its shard.

#include <catch2/catch_test_macros.hpp>
#include <chrono>

#include "harness/sim/virtual_spread_node.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

TEST_CASE("a store that is created while the stores are listed is deleted when its shard is retired") {
  VirtualSpreadNode test;
  // The shard cannot start before the listing ends, so the call gives up.
  test.stores->after_listing = [&test] {
    CHECK(test.node.create_queue("jobs", {.placement = QueuePlacement::spread}).error() ==
          errc::outcome_unknown);
  };
  REQUIRE(test.node.configure_shards({.replicas_per_peer = 2}));
  test.simulation.run_for(1min);
  REQUIRE(test.node.delete_queue("jobs"));
  test.simulation.run_for(9min);
  CHECK(test.stores->inner->list().value().size() == 1);
  test.simulation.run_for(2min);
  CHECK(test.stores->inner->list().value().empty());
}

}  // namespace
}  // namespace peerq::test
