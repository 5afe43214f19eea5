// Instances with new names and empty disks take over from those that stop, with no administrator (R43).

#include <algorithm>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <string>

#include "api/calls.hpp"
#include "sim/deployment/deployed_service.hpp"

namespace peerq::test {
namespace {

using Catch::Matchers::ContainsSubstring;

void add_spread_queue(DeployedService& service) {
  REQUIRE(service.sender().configure_shards({.replicas_per_peer = 3}));
  service.add_queue("events", {.partitions = 3, .placement = QueuePlacement::spread});
}

std::ptrdiff_t replicas_of_instance(DeployedService& service, std::size_t instance) {
  return replicas_on(service.sender().cluster_status().value(), service.id(instance));
}

/// All get their signal at once, ask to leave until that is done, and then exit.
void leave_together(DeployedService& service, const InstanceSet& instances) {
  service.leavers = instances;
  service.await([&] {
    std::erase_if(service.leavers, [&](std::size_t instance) {
      if (!service.node(instance)->leave_cluster(100ms)) return false;
      service.close(instance);
      return true;
    });
    return service.leavers.empty();
  });
}

/// Takes the first step of a standby's admission, which records its address.
Error add_standby_address(Node& node, const std::string& address) {
  const engine::ChangeMembers add{
      .address = address, .votes = false, .holds_shards = true, .is_reserve = true};
  return detail::execute(*detail::Access::state(node), add).error();
}

/// Records a standby that has joined and stopped at once. Its id is 1000 plus its number.
Error add_dead_standby(Node& node, std::size_t number) {
  const std::string address = "sim://" + std::to_string(number);
  if (Error error = add_standby_address(node, address); error != errc::ok) return error;
  const engine::ChangeMembers claim{
      .verb = engine::MemberVerb::claim, .peer = PeerId(1'000 + number), .address = address};
  return detail::execute(*detail::Access::state(node), claim).error();
}

/// Adds dead standbys to a cluster of `members` peers, until it is at the limit.
void fill_with_dead_standbys(Node& node, std::size_t members) {
  for (std::size_t i = members; i < limits::peers_max; ++i)
    REQUIRE(add_dead_standby(node, 500 + i) == errc::ok);
}

bool is_listed_as_member(DeployedService& service, std::size_t instance) {
  const auto peers = service.sender().cluster_status().value().peers;
  return std::ranges::contains(peers, service.id(instance), &PeerStatus::id);
}

}  // namespace

TEST_CASE("takeover: the replacement of a lost voter is ready when it has the vote and the replicas") {
  const bool loses_leader = GENERATE(true, false);
  CAPTURE(loses_leader);
  DeployedService service(1, 4);
  add_spread_queue(service);
  service.make_leader(loses_leader ? 0 : 1);
  service.isolate(0);
  service.kill(0);
  service.add(3);
  service.pass(10s);
  REQUIRE(service.node(3) != nullptr);
  CHECK_THAT(service.readiness(3).reason, ContainsSubstring("take over"));
  CHECK(service.queue_at(3, "orders").statistics());
  service.pass(15s);
  CHECK(service.voters() == InstanceSet{0, 1, 2});
  CHECK(service.await_ready(3) < 15s);
  CHECK(service.voters() == InstanceSet{1, 2, 3});
  CHECK(replicas_of_instance(service, 0) == 0);
  CHECK(replicas_of_instance(service, 3) == 3);
  service.kill(1);
  service.pass(2s);
  service.check_messages();
}

TEST_CASE("takeover: a replacement that joins before the loss of a machine is noticed still takes over") {
  DeployedService service(12, 4);
  service.make_leader(1);
  service.isolate(0);
  service.start_through(3, service.options(1).address);
  REQUIRE(service.run_until([&] { return service.is_ready(3); }));
  CHECK(service.voters() == InstanceSet{1, 2, 3});
}

TEST_CASE("takeover: a cluster that wants more voters still gives a dead one's vote to its replacement") {
  DeployedService service(9, 4);
  REQUIRE(service.sender().configure_shards({.replicas = 5}));
  service.kill(0);
  service.add_ready({3});
  CHECK(service.voters() == InstanceSet{1, 2, 3});
  service.check_messages();
}

TEST_CASE("takeover: two dead voters of five are replaced one after the other") {
  DeployedService service(10, 7);
  REQUIRE(service.sender().configure_shards({.replicas = 5}));
  for (const std::size_t next : {3U, 4U}) service.add(next);
  service.await_voters({0, 1, 2, 3, 4});
  for (const std::size_t next : {3U, 4U}) service.await_ready(next);
  for (const std::size_t lost : {3U, 4U}) service.kill(lost);
  for (const std::size_t next : {5U, 6U}) service.add_ready({next});
  CHECK(service.voters() == InstanceSet{0, 1, 2, 5, 6});
  service.check_messages();
}

TEST_CASE("takeover: a shard without a majority holds up a new instance only until its peers are gone") {
  DeployedService service(11, 7);
  REQUIRE(service.sender().configure_shards({.replicas_per_peer = 3}));
  service.add_ready({3, 4, 5});
  REQUIRE(service.sender().create_queue("events", {.partitions = 6, .placement = QueuePlacement::spread}));
  service.pass(20s);
  for (const std::size_t lost : {3U, 4U, 5U}) service.kill(lost);
  service.add(6);
  service.run_for(9min);
  REQUIRE_THAT(service.readiness(6).reason, ContainsSubstring("take over"));
  service.run_for(50s);
  service.await_ready(6);
  service.check_messages();
}

TEST_CASE("takeover: an instance stays new across a restart, until it is first ready") {
  DeployedService service(2, 4);
  SECTION("it restarts while it waits") {
    service.kill(0);
    service.add(3);
    service.pass(10s);
    service.kill_and_restart(3);
    service.await_ready(3);
    CHECK(service.voters() == InstanceSet{1, 2, 3});
  }
  SECTION("it has been ready, although nobody asked") {
    service.add(3);
    service.run_for(10s);
    service.kill(0);
    service.kill_and_restart(3);
    CHECK(service.await_ready(3) < 5s);
    CHECK(service.voters() == InstanceSet{0, 1, 2});
  }
  service.check_messages();
}

TEST_CASE("takeover: a voter that restarts within 30 s keeps its vote, and the new instance is then ready") {
  DeployedService service(3, 4);
  service.close(0);
  service.add(3);
  service.pass(20s);
  CHECK_FALSE(service.is_ready(3));
  service.start(0);
  CHECK(service.await_ready(3) < 5s);
  service.pass(20s);
  CHECK(service.voters() == InstanceSet{0, 1, 2});
}

TEST_CASE("takeover: a listed instance that was slow to restart gets its vote back before it is ready") {
  const bool successor_leads = GENERATE(false, true);
  CAPTURE(successor_leads);
  DeployedService service(4, 4);
  service.close(0);
  service.start_ready(3);
  REQUIRE(service.voters() == InstanceSet{1, 2, 3});
  service.make_leader(successor_leads ? 3 : 1);
  service.start_ready(0);
  CHECK(service.voters().contains(0));
  service.await_voters({0, 1, 2});
  // A scale-in and a crash.
  service.close(3);
  service.kill(1);
  service.pass(2s);
  service.check_messages();
}

TEST_CASE("takeover: surge deploys of a program that only closes keep the sends going", "[heavy]") {
  const bool spreads = GENERATE(false, true);
  CAPTURE(spreads);
  constexpr std::size_t instances = 3 + 3 * 3;
  DeployedService service(5, instances);
  if (spreads) add_spread_queue(service);
  for (std::size_t next = 3; next < instances; ++next) {
    service.add_ready({next});
    service.close(next - 3);
  }
  service.pass(2s);
  service.check_messages();
}

TEST_CASE("takeover: in a blue-green deploy the old instances leave at once, even if one is killed") {
  const std::size_t killed = GENERATE(0U, 1U, 3U);  // the leader, a follower or none
  CAPTURE(killed);
  DeployedService service(6, 6);
  service.make_leader(0);
  service.add_ready({3, 4, 5});
  InstanceSet old{0, 1, 2};
  if (old.erase(killed) != 0) service.kill(killed);
  const SteadyTime began = service.scheduler().now();
  leave_together(service, old);
  CHECK(service.scheduler().now() - began < 10s);
  service.await_voters({3, 4, 5});
  service.check_messages();
}

TEST_CASE("takeover: a voter that is leaving does not wait for one that is killed afterwards") {
  DeployedService service(7, 5);
  service.make_leader(0);
  service.add_ready({3, 4});
  REQUIRE(service.sender().remove_peer(service.id(1)));
  service.kill(2);
  CHECK(service.await_voters({0, 3, 4}) < 10s);
  service.check_messages();
}

TEST_CASE("takeover: at the limit of peers, a standby makes room if it is long dead and nothing needs it",
          "[heavy]") {
  constexpr std::size_t home = 3;
  constexpr std::size_t listed_standby = 4;
  constexpr std::size_t unneeded = 5;
  constexpr std::size_t last = 6;
  DeployedService service(8, last + 1);
  for (std::size_t i = 0; i < SimInstances::listed; ++i) {
    service.options(i).peers.push_back(service.options(listed_standby).address);
    service.close(i);
    service.start_ready(i);
  }
  service.add_ready({home, listed_standby, unneeded});
  REQUIRE(service.node(home)->create_queue("cache", {.durability = Durability::memory}));
  for (const std::size_t instance : {home, listed_standby, unneeded}) service.close(instance);
  service.make_leader(1);
  service.run_for(9min + 40s);
  service.make_leader(0);
  Node& node = *service.node(0);
  fill_with_dead_standbys(node, last);
  service.run_for(6s);
  CHECK(add_dead_standby(node, 600) == errc::limit_exceeded);
  service.run_for(15s);
  service.add(last);
  CHECK(service.await_ready(last) < 10s);
  CHECK(add_dead_standby(node, 600) == errc::limit_exceeded);
  const auto peers = node.cluster_status().value().peers;
  CHECK(peers.size() == limits::peers_max);
  CHECK(!std::ranges::contains(peers, service.id(unneeded), &PeerStatus::id));
}

TEST_CASE("takeover: at the limit of peers, only a standby that was never ready makes room after 30 s",
          "[heavy]") {
  DeployedService service(13, 5);
  service.make_leader(0);
  service.add_ready({3});
  service.run_for(1s);
  service.kill(3);
  fill_with_dead_standbys(*service.node(0), 4);
  service.run_for(15s);
  // The next leader has heard from none of the standbys itself.
  service.make_leader(1);
  service.run_for(6s);
  CHECK(add_dead_standby(*service.node(1), 600) == errc::limit_exceeded);
  service.run_for(10s);
  service.add(4);
  CHECK(service.await_ready(4) < 10s);
  CHECK(is_listed_as_member(service, 3));
}

TEST_CASE("takeover: at the limit of peers, an address whose admission was interrupted makes room") {
  DeployedService service(14, 3);
  Node& node = service.sender();
  REQUIRE(add_standby_address(node, "sim://400") == errc::ok);
  fill_with_dead_standbys(node, 4);
  CHECK(add_dead_standby(node, 600) == errc::ok);
  CHECK(add_dead_standby(node, 601) == errc::limit_exceeded);
}

TEST_CASE("takeover: at the limit of peers, a standby that lists itself keeps its place under any leader",
          "[heavy]") {
  DeployedService service(15, 4);
  service.make_leader(1);
  service.close(0);
  service.join_through(3);
  service.make_leader(3);
  service.run_for(10min + 10s);
  fill_with_dead_standbys(*service.node(3), 4);
  CHECK(add_dead_standby(*service.node(3), 600) == errc::limit_exceeded);
  CHECK(is_listed_as_member(service, 0));
}

}  // namespace peerq::test
