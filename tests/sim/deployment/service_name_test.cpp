// Instances that know their cluster only by a service name or a load balancer, and what they report when they
// cannot join it.

#include <catch2/matchers/catch_matchers_string.hpp>
#include <cstddef>
#include <string>

#include "sim/deployment/deployed_service.hpp"

namespace peerq::test::service_name {

using Catch::Matchers::ContainsSubstring;

namespace {

/// Replaces the three initial members with the instances from `first` on.
void replace_initial_members(DeployedService& service, std::size_t first) {
  for (std::size_t old = 0; old < SimInstances::listed; ++old) {
    service.join_through(first + old);
    REQUIRE(service.node(old)->leave_cluster(60s));
    service.kill(old);
  }
}

}  // namespace

TEST_CASE("service name: instances join through a name or a load balancer", "[sim]") {
  const char* const address = GENERATE(SimInstances::service, SimInstances::balancer);
  CAPTURE(address);
  DeployedService service(1, 6);
  for (std::size_t i = 3; i < 6; ++i) service.start_through(i, address);
  for (std::size_t i = 3; i < 6; ++i) service.await_ready(i);
  CHECK(service.sender().cluster_status().value().peers.size() == 6);
  service.check_messages();
}

TEST_CASE("service name: one round finds the only record that can admit an instance", "[sim]") {
  DeployedService service(2, 6);
  service.make_leader(2);
  service.join_through(3);
  service.options(4).peers = {SimInstances::service};
  service.options(4).key_file = service.make_key("other.key");
  service.start(4);
  service.network().cut(5, 0);
  service.network().cut(5, 2);
  service.set_frozen(1, true);
  service.start_through(5, SimInstances::service);
  CHECK(service.run_until([&] { return service.node(5) != nullptr; }, 5s));
  CHECK(service.count_logged(5, "still waiting") == 0);
}

TEST_CASE("service name: instances never form a cluster, and join once there is one", "[sim]") {
  InstancesRig instances(3, 6);
  for (std::size_t i = 3; i < 6; ++i) instances.start_through(i, SimInstances::service);
  instances.run_for(65s);
  for (std::size_t i = 3; i < 6; ++i) {
    CHECK_FALSE(instances.identity(i));
    CHECK(instances.readiness(i).reason == "this peer is waiting to join the cluster");
    for (const std::string record : {"sim://3", "sim://4", "sim://5"})
      CHECK_THAT(instances.failure(i).detail, ContainsSubstring("sim://service at " + record));
  }
  instances.start_founders();
  for (std::size_t i = 3; i < 6; ++i) {
    REQUIRE(instances.run_until([&] { return instances.is_ready(i); }));
    CHECK(instances.identity(i)->cluster == instances.identity(0).value().cluster);
  }
}

TEST_CASE("service name: a member that was down while all others were replaced finds them", "[sim]") {
  const char* const address = GENERATE(SimInstances::service, SimInstances::balancer);
  // Two such members reach each other, but no voter.
  const std::size_t absent = GENERATE(1U, 2U);
  CAPTURE(address, absent);
  DeployedService service(4, 8);
  for (std::size_t i = 3; i < 3 + absent; ++i) service.join_through(i, address);
  const std::uint64_t id = service.id(3);
  for (std::size_t i = 3; i < 3 + absent; ++i) service.kill(i);
  replace_initial_members(service, 5);
  for (std::size_t i = 3; i < 3 + absent; ++i) service.start(i);
  for (std::size_t i = 3; i < 3 + absent; ++i) service.await_ready(i);
  CHECK(service.id(3) == id);
  CHECK(service.count_logged(3, "has left the cluster") == 0);
  service.check_messages();
}

TEST_CASE("removed instance: its readiness and its log say so, and an empty directory joins again", "[sim]") {
  enum Others { stay, restart, are_replaced };
  const Others others = GENERATE(stay, restart, are_replaced);
  const bool leaves = GENERATE(true, false);
  CAPTURE(others, leaves);
  const std::string notice =
      "this peer has left the cluster or was removed; it joins again if it is started with an empty "
      "directory";
  DeployedService service(5, 7);
  service.join_through(3);
  if (leaves) REQUIRE(service.node(3)->leave_cluster(60s));
  service.kill(3);
  if (!leaves) REQUIRE(service.sender().remove_peer(service.id(3)));
  service.await([&] { return service.sender().cluster_status().value().peers.size() == 3; });
  if (others == are_replaced) replace_initial_members(service, 4);
  for (std::size_t i = 0; others == restart && i < 3; ++i) {
    service.kill_and_restart(i);
    service.await_ready(i);
  }

  const std::size_t logged = service.count_logged(3, notice);
  service.start(3);
  service.run_for(30s);
  CHECK(service.readiness(3).alive);
  CHECK(service.readiness(3).reason == notice);
  CHECK(service.count_logged(3, notice) == logged + 1);
  CHECK(service.count_logged(3, "its key or certificate") == 0);

  service.restart_empty(3);
  service.await_ready(3);
  service.check_messages();
}

TEST_CASE("removed instance: a member with a wrong key is not told that it was removed", "[sim]") {
  DeployedService service(6, 4);
  service.join_through(3);
  service.kill(3);
  service.options(3).key_file = service.make_key("other.key");
  service.start(3);
  service.run_for(30s);
  CHECK_FALSE(service.is_ready(3));
  CHECK_THAT(service.readiness(3).reason, !ContainsSubstring("has left"));
  CHECK(service.count_logged(3, "has left the cluster") == 0);
  CHECK(service.count_logged(3, "its key or certificate") == 1);
}

TEST_CASE("removed instance: a member that has missed an addition does not report a removal", "[sim]") {
  DeployedService service(7, 5);
  service.join_through(3);
  service.kill(3);
  service.join_through(4);
  for (const std::size_t i : {0U, 1U, 2U, 4U}) service.kill(i);
  service.start(3);
  service.start(4);
  service.run_for(30s);
  CHECK(service.count_logged(3, "is not a member of this cluster") != 0);
  for (std::size_t i = 0; i < 3; ++i) service.start(i);
  REQUIRE(service.run_until([&] { return service.is_ready(3) && service.is_ready(4); }));
  CHECK(service.count_logged(4, "has left the cluster") == 0);
}

TEST_CASE("joining without a quorum: every round says that there is no quorum", "[sim]") {
  const std::size_t survivor = GENERATE(0U, 1U);
  CAPTURE(survivor);
  DeployedService service(8, 4);
  service.make_leader(0);
  for (std::size_t i = 0; i < 3; ++i) {
    if (i != survivor) service.kill(i);
  }
  service.start(3);
  service.run_for(5s);
  for (int second = 0; second < 60; ++second) {
    service.run_for(1s);
    if (service.failure(3) != errc::ok)
      REQUIRE_THAT(service.failure(3).detail, ContainsSubstring("no_quorum"));
  }
  INFO(service.describe());
  CHECK(service.count_logged(3, "frame_invalid") == 0);
  CHECK(service.count_logged(3, "no_quorum") == service.count_logged(3, "sim://2 ("));
}

}  // namespace peerq::test::service_name
