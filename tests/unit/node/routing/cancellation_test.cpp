// A stop token can cancel a call before or while it is routed. If its queue was created shared and spread
// later, the call then still names the root's shard.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <memory>

#include "api/node_service.hpp"
#include "harness/sim/made_send.hpp"
#include "harness/sim/virtual_spread_node.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

struct QueueThatLeftRoot : VirtualSpreadNode {
  QueueThatLeftRoot() {
    REQUIRE(node.spread_queue("jobs", {.shards = 1}));
    simulation.run_for(20s);
  }

  node::StoreRunner& root() const {
    return *dynamic_cast<detail::NodeService&>(service()).local_node().root();
  }

  const Queue queue = node.create_queue("jobs").value();
};

TEST_CASE("a send that is cancelled before it is routed does not wait at another shard") {
  QueueThatLeftRoot test;
  const auto earlier = made_send(test.queue, "keeps the part's log busy");
  const auto send = made_send(test.queue, "cancelled");
  // The root's strand is busy, and so gets to the cancellation only after the send has been routed.
  test.root().strands().scheduler.poke_on_lane(test.root().strand_of(*send));
  for (const auto& executor : test.executors) executor->set_paused(true);
  test.service().submit(earlier);
  test.service().cancel({send});
  CHECK(send->cancelled);  // otherwise the part could admit it before the root gets to the cancellation
  test.service().submit(send);
  test.simulation.run_for(100ms);
  for (const auto& executor : test.executors) executor->set_paused(false);
  test.simulation.run_for(1s);
  REQUIRE(send->finished());
  CHECK(send->error == errc::cancelled);
  CHECK(test.queue.statistics().value().ready == 1);
}

TEST_CASE("a call that the router takes while it is being cancelled at the root is marked") {
  const QueueThatLeftRoot test;
  const auto send = made_send(test.queue, "cancelled");
  send->shard = node::undecided_shard;
  test.root().cancel({send});
  CHECK(send->cancelled);
}

}  // namespace
}  // namespace peerq::test
