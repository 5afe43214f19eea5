// Rules that libraft needs from whoever drives it, which only a group shows: what happened without them, in
// virtual time. The numbers are those of docs/contributing/replication.md.
#include <catch2/catch_test_macros.hpp>

#include <string>
#include <vector>

#include "harness/raft/cluster.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using support::RaftCluster;

namespace {

const std::vector<std::string> no_violations;

}  // namespace

TEST_CASE("R2: no committed entry is lost when the leader's disk is slow and the network fast") {
  // Followers have stored everything long before the leader has.
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    RaftCluster cluster({.seed = seed});
    for (int i = 0; i < 10; ++i) {
      REQUIRE(cluster.elect());
      for (std::size_t one = 0; one < cluster.size(); ++one)
        cluster.set_disk(
            one, cluster.leads(one) ? testkit::Duration{300ms, 300ms} : testkit::Duration{100us, 200us});
      cluster.propose_every(1ms, 20);
      cluster.scheduler().run_for(std::chrono::milliseconds(cluster.scheduler().below(400)));
      for (std::size_t one = 0; one < cluster.size(); ++one) {
        if (!cluster.leads(one)) continue;
        cluster.crash(one);
        cluster.restart(one);
      }
    }
    CHECK(cluster.violations() == no_violations);
  }
}

TEST_CASE("R3: a steady load waits for nothing but disks and network") {
  RaftCluster cluster({.seed = 3, .faults = {.disk = {2ms, 2ms}, .network = {500us, 500us}}});
  constexpr auto alone = 2ms + 2 * 500us;
  REQUIRE(cluster.elect());
  // It restarts after a pause, each time at a different point between two heartbeats.
  for (int i = 0; i < 5; ++i) {
    cluster.scheduler().run_for(317ms);
    cluster.propose_every(500us, 2'000);
    cluster.scheduler().run_for(1s);
  }
  cluster.scheduler().run_for(1s);
  CHECK(cluster.acknowledged() == 10'000);
  CHECK(cluster.slowest() < 5 * alone);
  CHECK(cluster.violations() == no_violations);
}

TEST_CASE("R15: a single write does not wait for a heartbeat") {
  RaftCluster cluster({.seed = 15});
  REQUIRE(cluster.elect());
  cluster.scheduler().run_for(1s);
  cluster.propose_every(217ms, 20);
  cluster.scheduler().run_for(5s);
  CHECK(cluster.acknowledged() == 20);
  CHECK(cluster.slowest() < 20ms);
  CHECK(cluster.violations() == no_violations);
}

TEST_CASE("R19: a joining peer receives the log, and then becomes a voter") {
  RaftCluster cluster({.seed = 19, .machines = 4, .founders = 3});
  REQUIRE(cluster.elect());
  CHECK(cluster.run_until([&] { return cluster.has_wanted(); }, 5s));
  CHECK(cluster.voters() == 4);
  CHECK(cluster.violations() == no_violations);
}

TEST_CASE("R21: three live voters of four elect, though one has not heard that it votes") {
  RaftCluster cluster({.seed = 21, .machines = 4, .founders = 3});
  REQUIRE(cluster.run_until([&] { return cluster.voters() == 4; }, 10s));
  // The message that promotes the joining peer is lost, and its sender dies before resending it.
  cluster.crash(3);
  cluster.restart(3);
  cluster.scheduler().run_for(20ms);
  const std::size_t leader = cluster.leads(0) ? 0 : cluster.leads(1) ? 1 : 2;
  cluster.crash(leader);
  REQUIRE(cluster.elect());
  cluster.restart(leader);
  CHECK(cluster.run_until([&] { return cluster.has_wanted() && cluster.agrees(); }, 20s));
  CHECK(cluster.violations() == no_violations);
}
