// The error that a caller gets, and how it can retry, when a send's outcome is unknown because the leader was
// partitioned.
#include <catch2/catch_test_macros.hpp>
#include <chrono>

#include "api/node_state.hpp"
#include "harness/sim/cluster_clients.hpp"
#include "harness/sim/made_send.hpp"
#include "peerq/testkit/cluster.hpp"
#include "peerq/testkit/node.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using testkit::SimCluster;

TEST_CASE("a send with an unknown outcome is stored once when it is retried in its session (S50)") {
  for (const bool others_have_it : {true, false}) {
    SimCluster cluster;
    for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
    const std::size_t first = cluster.leader().value();
    test::ClusterWorld world(cluster);
    world.add(cluster.node(first).create_queue("orders").value());
    const RequestId request = cluster.node(first).open_session().value().request(1);
    cluster.scheduler().run_for(1s);

    for (std::size_t i = 0; i < cluster.size(); ++i) {
      if (i == first) continue;
      cluster.cut(i, first);
      if (!others_have_it) cluster.cut(first, i);
    }
    const auto lost = world.queue(first, "orders", 1s)->in(request).send("one");
    REQUIRE_FALSE(lost);
    CHECK(lost.error() == errc::outcome_unknown);
    CHECK(lost.error().happened() == Happened::unknown);

    cluster.heal();
    const auto queue = world.queue(cluster.leader().value(), "orders", 5s);
    const auto sent = queue->in(request).send("one");
    REQUIRE(sent);
    CHECK(queue->in(request).send("one").value().id == sent->id);
    const auto got = queue->receive({.max_messages = 10}).value();
    REQUIRE(got.size() == 1);
    CHECK(got.front().id() == sent->id);
  }
}

TEST_CASE("a send returned by another peer fails with outcome_unknown on timeout or cancellation (S57)") {
  testkit::Simulation simulation({.disk = {.log_sync = {1s, 1s}}});
  Node node = testkit::open_node(simulation).value();
  const Queue queue = node.create_queue("orders").value();
  const auto core = detail::Access::state(node)->service();
  const auto submit = [&](bool came_back) {
    auto request = test::made_send(queue, "x");
    request->may_have_happened = came_back;
    request->deadline = simulation.clock()->steady();
    core->submit(request);
    return request;
  };
  core->submit(test::made_send(queue, "first"));  // the log is busy for a second
  simulation.run_for(1ms);
  const auto late = submit(true);
  const auto new_and_late = submit(false);
  const auto cancelled = submit(true);
  const auto new_and_cancelled = submit(false);
  core->cancel({cancelled});
  core->cancel({new_and_cancelled});
  simulation.run_for(500ms);
  CHECK(late->error.code == errc::outcome_unknown);
  CHECK(new_and_late->error.code == errc::timeout);
  CHECK(cancelled->error.code == errc::outcome_unknown);
  CHECK(new_and_cancelled->error.code == errc::cancelled);
}
