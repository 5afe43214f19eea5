// A leader whose process is paused while the other peers elect a new leader, in virtual time.

#include "api/node_state.hpp"
#include "harness/sim/cluster_clients.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {

TEST_CASE("a leader that was paused during an election serves no reads from its stale state") {
  SimRig rig;
  ClusterWorld world(rig);
  const Queue queue = rig.create("orders");
  world.add(queue);
  rig.run_for(1s);
  rig.isolate(rig.first);
  const auto stand_still = [&] { rig.run_for(5s); };  // the other peers keep running
  detail::Access::state(rig.node(rig.first))->core().executor().post(port::Lane::core, stand_still);
  rig.after(4s, [&] {
    for (std::size_t i = 0; i < rig.size(); ++i) {
      if (i != rig.first && rig.serves(i))
        world.queue(i, "orders", 1s)->send_async("new", {}, [](const Result<Sent>&) {});
    }
  });
  rig.run_for(100ms);  // returns when the leader resumes
  rig.heal();

  SECTION("statistics") {
    const auto seen = queue.statistics();
    CHECK((!seen || seen->ready == 1));
  }
  SECTION("receive") {
    const auto got = queue.receive();
    CHECK((!got || got->size() == 1));
  }
  const std::size_t second = rig.await_leader();
  CHECK(second != rig.first);
  CHECK(world.queue(second, "orders", 1s)->statistics().value().ready == 1);
}

}  // namespace peerq::test
