// An idle shard trims its whole log, but only once every member has it.

#include <string>

#include "sim/scenario.hpp"

namespace peerq::test {

TEST_CASE(
    "an idle shard keeps its log for a member that is down, and trims it all once that member catches up") {
  SimRig rig;
  const Queue queue = rig.prepare("jobs");
  const LogIndex stored = rig.progress(rig.follower, data_shard).last;
  rig.kill(rig.follower);
  for (int i = 0; i < 10; ++i) REQUIRE(queue.send(std::string(100'000, 'x')));
  const LogIndex sent = rig.progress(rig.first, data_shard).last;
  rig.run_for(20s);
  for (const std::size_t peer : {rig.first, rig.third})
    CHECK(rig.progress(peer, data_shard).first <= next(stored));

  REQUIRE(rig.start(rig.follower));
  rig.run_for(10s);
  CHECK(rig.states().chunks == 0);
  for (std::size_t peer = 0; peer < 3; ++peer) CHECK(rig.progress(peer, data_shard).first > sent);
  rig.kill(rig.first);
  CHECK(rig.counts("jobs").ready == 10);
}

}  // namespace peerq::test
