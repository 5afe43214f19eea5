// Instances that start with an empty directory although the cluster still needs their data.

#include <algorithm>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "sim/deployment/instances_rig.hpp"

namespace peerq::test {

TEST_CASE("auto join: peers without their volumes are not replaced while a shard needs them (R39)") {
  using Catch::Matchers::ContainsSubstring;
  InstancesRig instances(2, 5, 5);
  Node& node = *instances.node(0);
  const Queue queue = instances.store_events(3, 5, 20);
  instances.run_for(2s);

  const std::vector<std::size_t> pair{3, 4};
  const std::vector<std::uint64_t> ids{instances.id(3), instances.id(4)};
  auto shards = node.cluster_status().value().shards;
  std::erase_if(shards, [&ids](const ShardSummary& shard) {
    return std::ranges::any_of(ids, [&shard](std::uint64_t id) {
      return !std::ranges::contains(shard.replicas, id, &ReplicaSummary::peer);
    });
  });
  REQUIRE_FALSE(shards.empty());
  for (const std::size_t i : pair) {
    instances.detach_volume(i);
    instances.start(i);
  }
  instances.run_for(12s);
  for (const std::size_t i : pair) {
    REQUIRE_FALSE(instances.identity(i));
    CHECK_FALSE(instances.is_ready(i));
    for (const std::string& text : {instances.readiness(i).reason, instances.failure(i).detail})
      CHECK_THAT(text, ContainsSubstring("volume back") && ContainsSubstring("recover-shard"));
  }

  SECTION("both volumes are put back") {
    for (const std::size_t i : pair) instances.attach_volume(i);
  }
  SECTION("one volume is put back, so the other peer can be replaced") { instances.attach_volume(3); }
  SECTION("the shards are recovered") {
    for (const ShardSummary& shard : shards) REQUIRE(node.recover_shard(shard.id));
  }
  instances.settle(instances.size());
  CHECK(queue.statistics().value().ready == 20);
}

TEST_CASE("auto join: a second cluster is unready while members of the first one call it (R41)") {
  InstancesRig instances(3, 4, 4);
  instances.isolate(3);
  for (std::size_t i = 0; i < SimInstances::listed; ++i) instances.restart_empty(i);
  REQUIRE(instances.run_until([&] { return instances.count_serving() == 3; }));
  REQUIRE((instances.identity(0)->cluster != instances.identity(3)->cluster));

  SECTION("a caller with the cluster key") {
    instances.network().heal();
    REQUIRE(instances.run_until([&] { return instances.count_serving() == 0; }, 5s));
    CHECK_THAT(instances.readiness(0).reason, Catch::Matchers::ContainsSubstring("another cluster"));
    // Long enough for the caller to reach its longest pause.
    CHECK_FALSE(instances.run_until([&] { return instances.count_serving() != 0; }, 70s));
    instances.kill(3);
    CHECK(instances.run_until([&] { return instances.count_serving() == 3; }));
  }
  SECTION("a caller with another key has no effect") {
    instances.kill(3);
    instances.options(3).key_file = instances.make_key("other.key");
    instances.start(3);
    instances.network().heal();
    CHECK_FALSE(instances.run_until([&] { return instances.count_serving() != 3; }, 5s));
  }
}

TEST_CASE("auto join: the instances of a second cluster return to the first one", "[heavy]") {
  InstancesRig instances(3, 7, 7);
  // With seven voters, the first cluster keeps a quorum without its initial members.
  for (std::size_t i = SimInstances::listed; i < instances.size(); ++i)
    REQUIRE(instances.node(0)->promote_peer(instances.id(i)));
  REQUIRE(instances.node(0)->create_queue("jobs").value().send("first"));
  instances.settle(instances.size());
  for (std::size_t i = SimInstances::listed; i < instances.size(); ++i) instances.kill(i);
  for (std::size_t i = 0; i < SimInstances::listed; ++i) {
    instances.detach_volume(i);
    instances.start(i);
  }
  REQUIRE(instances.run_until([&] { return instances.serves(2); }));
  REQUIRE((instances.identity(2)->cluster != instances.identity(3)->cluster));

  SECTION("their volumes are put back") {
    for (std::size_t i = 0; i < SimInstances::listed; ++i) instances.attach_volume(i);
  }
  SECTION("they are emptied, and a member is added to their peers") {
    for (std::size_t i = 0; i < SimInstances::listed; ++i) {
      instances.wipe(i);
      instances.options(i).peers.push_back(instances.options(3).address);
    }
  }
  instances.settle(instances.size());
  CHECK(instances.queue_at(0, "jobs").receive().value().at(0).body() == "first");
}

TEST_CASE("auto join: an empty instance joins although its list of peers differs from the members' list") {
  InstancesRig instances(3, 3, 3);
  instances.wipe(0);
  instances.options(0).peers.push_back(testkit::SimCluster::address(3));
  instances.settle(instances.size());
  CHECK((instances.identity(0)->cluster == instances.identity(1)->cluster));
}

TEST_CASE("auto join: initial members form their cluster once a wrong key is corrected") {
  InstancesRig instances(3, 3);
  instances.options(2).key_file = instances.make_key("other.key");
  for (std::size_t i = 0; i < instances.size(); ++i) {
    instances.options(i).forming_timeout = 1min;
    instances.start(i);
  }
  instances.run_for(2s);
  instances.kill(2);
  instances.options(2).key_file = instances.options(0).key_file;
  instances.start(2);
  CHECK(instances.run_until([&] { return instances.serves(2); }, 10s));
}

}  // namespace peerq::test
