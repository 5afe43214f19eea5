// The error that a caller gets, and how it can retry, when a send's outcome is unknown because the leader was
// partitioned.

#include "api/node_state.hpp"
#include "harness/sim/cluster_clients.hpp"
#include "harness/sim/made_send.hpp"
#include "sim/node_rig.hpp"

namespace peerq::test {

TEST_CASE("a send with an unknown outcome is stored once when it is retried in its session (S50)") {
  for (const bool others_have_it : {true, false}) {
    SimRig rig;
    ClusterWorld world(rig);
    world.add(rig.create("orders"));
    const RequestId request = rig.node(rig.first).open_session().value().request(1);
    rig.run_for(1s);

    for (std::size_t i = 0; i < rig.size(); ++i) {
      if (i == rig.first) continue;
      rig.cut(i, rig.first);
      if (!others_have_it) rig.cut(rig.first, i);
    }
    const auto lost = world.queue(rig.first, "orders", 1s)->in(request).send("one");
    CHECK(lost.error() == errc::outcome_unknown);
    CHECK(lost.error().happened() == Happened::unknown);

    rig.heal();
    const auto queue = world.queue(rig.await_leader(), "orders", 5s);
    const auto sent = queue->in(request).send("one");
    REQUIRE(sent);
    CHECK(queue->in(request).send("one").value().id == sent->id);
    const auto got = queue->receive({.max_messages = 10}).value();
    REQUIRE(got.size() == 1);
    CHECK(got.front().id() == sent->id);
  }
}

TEST_CASE("a send returned by another peer fails with outcome_unknown on timeout or cancellation (S57)") {
  NodeRig rig({.disk = {.log_sync = {1s, 1s}}});
  const Queue queue = rig.create("orders");
  const auto core = detail::Access::state(*rig.node)->service();
  const auto submit = [&](bool came_back) {
    auto request = made_send(queue, "x");
    request->may_have_happened = came_back;
    request->deadline = rig.now();
    core->submit(request);
    return request;
  };
  core->submit(made_send(queue, "first"));  // the log is busy for a second
  rig.run_for(1ms);
  const auto late = submit(true);
  const auto new_and_late = submit(false);
  const auto cancelled = submit(true);
  const auto new_and_cancelled = submit(false);
  core->cancel({cancelled});
  core->cancel({new_and_cancelled});
  rig.run_for(500ms);
  CHECK(late->error.code == errc::outcome_unknown);
  CHECK(new_and_late->error.code == errc::timeout);
  CHECK(cancelled->error.code == errc::outcome_unknown);
  CHECK(new_and_cancelled->error.code == errc::cancelled);
}

}  // namespace peerq::test
