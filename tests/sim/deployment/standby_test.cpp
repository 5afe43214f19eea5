// Three instances with lasting disks, and workers that join them by the name of the service.

#include <cstddef>
#include <cstdint>

#include "sim/deployment/deployed_service.hpp"

namespace peerq::test {
namespace {

std::uint64_t follower_lag_at(DeployedService& service, std::size_t leader) {
  std::uint64_t lag = 0;
  const Metrics metrics = service.node(leader)->metrics().value();
  for (const ShardMetrics& shard : metrics.shards) {
    REQUIRE(shard.is_leader);
    lag += shard.follower_lag;
  }
  return lag;
}

}  // namespace

TEST_CASE("standbys: sends go on although two voters of six instances die a minute apart") {
  const std::size_t leader = GENERATE(0U, 1U);
  CAPTURE(leader);
  DeployedService service(1, 6);
  for (const std::size_t worker : {3U, 4U, 5U}) service.join_through(worker);
  service.make_leader(leader);
  for (const std::size_t lost : {0U, 1U}) {
    service.isolate(lost);
    service.kill(lost);
    service.pass(25s);
    CHECK(service.voters().contains(lost));
    service.pass(10s);
    CHECK_FALSE(service.voters().contains(lost));
    service.run_for(25s);
  }
  CHECK(service.voters().size() == 3);
  service.check_messages();
}

TEST_CASE("standbys: a change of leader does not prolong the wait for a silent voter") {
  DeployedService service(2, 4);
  service.join_through(3);
  service.make_leader(1);
  service.kill(0);
  service.run_for(20s);
  service.make_leader(2);
  CHECK(service.await_voters({1, 2, 3}) < 15s);
}

TEST_CASE("standbys: a new instance is not ready while the vote that it awaited passes to another standby") {
  DeployedService service(5, 5);
  service.options(1).zone = service.options(4).zone = "crowded";
  service.close(1);
  service.start_ready(1);
  service.join_through(3);
  service.make_leader(1);
  service.kill(0);
  service.add(4);
  service.run_for(29s);
  for (int ms = 0; ms < 10'000 && !service.is_ready(4); ms += 5) service.run_for(5ms);
  REQUIRE(service.is_ready(4));
  service.kill(2);
  service.pass(2s);
  CHECK(service.voters() == InstanceSet{1, 2, 3});
  service.check_messages();
}

TEST_CASE("standbys: lasting peers that reboot in turn get their votes back, although a worker leads") {
  DeployedService service(3, 6);
  for (std::size_t lasting = 0; lasting < SimInstances::listed; ++lasting) {
    const std::size_t worker = SimInstances::listed + lasting;
    service.close(lasting);
    service.join_through(worker);
    REQUIRE(service.voters().contains(worker));
    service.make_leader(worker);
    service.start_ready(lasting);
    REQUIRE(service.voters().contains(lasting));
    service.await_voters({0, 1, 2});
  }
  for (const std::size_t worker : {3U, 4U, 5U}) service.kill(worker);
  service.pass(2s);
  service.check_messages();
}

TEST_CASE("standbys: the lag of one that has been silent for 10 minutes is left out, but it may return",
          "[heavy]") {
  DeployedService service(4, 4);
  service.join_through(3);
  service.make_leader(0);
  service.kill(3);
  service.pass(5s);
  service.run_for(9min + 30s);
  CHECK(follower_lag_at(service, 0) > 0);
  service.make_leader(1);
  service.run_for(30s);
  CHECK(follower_lag_at(service, 1) == 0);

  service.start_ready(3);
  service.kill(3);
  service.pass(5s);
  CHECK(follower_lag_at(service, 1) > 0);
}

}  // namespace peerq::test
