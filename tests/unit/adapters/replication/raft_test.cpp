// Consensus of one shard in virtual time: libraft under the rules of docs/contributing/replication.md, many
// of which have a test of their own in raft_rules_test.cpp or raft_group_rules_test.cpp.
#include <catch2/catch_test_macros.hpp>

#include "harness/raft/chaos.hpp"
#include "harness/raft/cluster.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using support::RaftCluster;

namespace {

void check_no_violation(const RaftCluster& cluster) {
  for (const auto& violation : cluster.violations()) FAIL_CHECK(violation);
}

}  // namespace

TEST_CASE("three peers elect a leader and commit what it is given") {
  RaftCluster cluster({.seed = 1});
  REQUIRE(cluster.elect());
  cluster.propose_every(1ms, 100);
  cluster.scheduler().run_for(1s);
  CHECK(cluster.acknowledged() == 100);
  CHECK(cluster.agrees());
  check_no_violation(cluster);
}

TEST_CASE("one peer alone leads at once") {
  RaftCluster cluster({.seed = 1, .machines = 1, .founders = 1});
  CHECK(cluster.leaders() == 1);
  cluster.propose_every(1ms, 10);
  cluster.scheduler().run_for(100ms);
  CHECK(cluster.acknowledged() == 10);
  check_no_violation(cluster);
}

TEST_CASE("a group grows from one peer to three, and becomes another three") {
  RaftCluster cluster({.seed = 4, .machines = 6, .founders = 1});
  cluster.want({0, 1, 2});
  cluster.propose_every(2ms, 1'000);
  auto& scheduler = cluster.scheduler();
  scheduler.run_for(200ms);
  REQUIRE(cluster.run_until([&] { return cluster.has_wanted(); }, 20s));
  cluster.trim(0);  // the joining peers need a snapshot
  cluster.want({3, 4, 5});
  scheduler.run_for(200ms);
  REQUIRE(cluster.run_until([&] { return cluster.has_wanted() && cluster.agrees(); }, 60s));
  for (std::size_t one : {0U, 1U, 2U}) cluster.crash(one);
  cluster.propose_every(2ms, 100);
  scheduler.run_for(2s);
  CHECK(cluster.acknowledged() > 1'000);
  check_no_violation(cluster);
}

TEST_CASE("a peer that was alone and crashes never makes two entries of one place and term") {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    RaftCluster cluster({.seed = seed, .founders = 1});
    cluster.set_disk(0, {5ms, 20ms});
    cluster.propose_every(1ms, 2'000);
    for (int i = 0; i < 20; ++i) {
      cluster.scheduler().run_for(std::chrono::milliseconds(20 + cluster.scheduler().below(100)));
      cluster.crash(0);
      cluster.restart(0);
    }
    REQUIRE(cluster.run_until([&] { return cluster.has_wanted() && cluster.agrees(); }, 20s));
    check_no_violation(cluster);
  }
}

TEST_CASE("a voter that is dead for good is replaced, also when it led") {
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    RaftCluster cluster({.seed = seed, .machines = 4, .founders = 3});
    cluster.want({0, 1, 2});
    REQUIRE(cluster.elect());
    cluster.propose_every(5ms, 1'000);
    cluster.scheduler().run_for(1s);
    const std::size_t dead = cluster.leads(0) ? 0 : cluster.leads(1) ? 1 : 2;
    cluster.crash(dead);
    std::vector<std::size_t> wanted{0, 1, 2};
    wanted[dead] = 3;
    cluster.want(wanted);
    cluster.scheduler().run_for(1s);
    REQUIRE(cluster.run_until([&] { return cluster.has_wanted() && cluster.agrees(); }, 20s));
    check_no_violation(cluster);
  }
}

TEST_CASE("whatever happens to disks, network, processes and members, peers agree and lose nothing") {
  for (std::uint64_t seed = 1; seed <= 50; ++seed) {
    const auto violations = support::live_through_chaos(seed);
    for (const auto& violation : violations) FAIL_CHECK(violation);
    REQUIRE(violations.empty());
  }
}
