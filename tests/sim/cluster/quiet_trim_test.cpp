// An idle shard trims its whole log, but only once every member has it.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <string>

#include "peerq/testkit/cluster.hpp"

namespace peerq::testkit {
namespace {

using namespace std::chrono_literals;

TEST_CASE(
    "an idle shard keeps its log for a member that is down, and trims it all once that member catches up") {
  SimCluster cluster;
  for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
  const std::size_t leader = cluster.leader().value();
  const std::size_t absent = (leader + 1) % 3;
  const Queue queue = cluster.node(leader).create_queue("jobs").value();
  cluster.scheduler().run_for(1s);
  const LogIndex stored = cluster.progress(absent, data_shard).last;
  cluster.kill(absent);
  for (int i = 0; i < 10; ++i) REQUIRE(queue.send(std::string(100'000, 'x')));
  const LogIndex sent = cluster.progress(leader, data_shard).last;
  cluster.scheduler().run_for(20s);
  for (const std::size_t peer : {leader, (leader + 2) % 3})
    CHECK(cluster.progress(peer, data_shard).first <= next(stored));

  REQUIRE(cluster.start(absent));
  cluster.scheduler().run_for(10s);
  CHECK(cluster.states().chunks == 0);
  for (std::size_t peer = 0; peer < 3; ++peer) CHECK(cluster.progress(peer, data_shard).first > sent);
  cluster.kill(leader);
  CHECK(cluster.node(cluster.leader().value()).open_queue("jobs").value().statistics().value().ready == 10);
}

}  // namespace
}  // namespace peerq::testkit
