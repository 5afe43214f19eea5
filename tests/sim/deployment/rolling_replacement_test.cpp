// An operator replaces the volumes of all instances in turn, and relies on their readiness alone.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "api/monitoring/monitor.hpp"
#include "api/node_state.hpp"
#include "sim/deployment/instances_rig.hpp"
#include "support/environment.hpp"

namespace peerq::test {
namespace {

/// Unlike a status, reading this takes no simulated time, in which a repair could end.
const node::LocalNode& local_node_in(const Node& peer) {
  return detail::Access::state(peer)->monitor()->local_node();
}

/// Five instances, with a queue on five shards.
struct RolledInstances : InstancesRig {
  static constexpr std::size_t messages = 20;

  explicit RolledInstances(std::uint64_t seed) : InstancesRig(seed, 5, 5) {
    store_events(3, 5, messages);
    run_for(2s);
  }

  /// Returns the former id of the instance, once it has joined under a new one.
  std::uint64_t replace_volume(std::size_t instance) {
    const std::uint64_t former = id(instance);
    restart_empty(instance);
    if (!run_until([&] { return node(instance) != nullptr; })) FAIL(failure(instance).text());
    return former;
  }

  void await_readiness(std::size_t instance) {
    for (auto waited = 0ms; waited < SimRig::patience && !is_ready(instance); waited += 5ms) run_for(5ms);
    if (!is_ready(instance)) FAIL(describe());
  }

  /// The number of shards that have a replica on `peer`, as far as `instance` knows.
  std::ptrdiff_t shards_on(std::uint64_t peer, std::size_t instance) const {
    const auto catalog = local_node_in(*node(instance)).catalog();
    return std::ranges::count_if(catalog->shards->shards, [peer](const engine::ShardPlace& shard) {
      return shard.on(PeerId(peer)) != nullptr;
    });
  }

  /// The other instance that has the most shards in common with this one.
  std::size_t closest_partner_of(std::size_t instance) {
    const auto catalog = local_node_in(*node(instance)).catalog();
    std::vector<std::size_t> common(size());
    for (const engine::ShardPlace& shard : catalog->shards->shards) {
      if (shard.on(identity(instance)->peer) == nullptr) continue;
      for (std::size_t other = 0; other < size(); ++other) {
        if (other != instance && shard.on(identity(other)->peer) != nullptr) ++common[other];
      }
    }
    return static_cast<std::size_t>(std::ranges::max_element(common) - common.begin());
  }
};

}  // namespace

TEST_CASE("auto join: replacing each volume when the last instance is ready costs no majority (R42)",
          "[heavy]") {
  const std::uint64_t first = number_from_environment("PEERQ_TEST_FIRST_ORDER", 1);
  for (std::uint64_t seed = first; seed < first + number_from_environment("PEERQ_TEST_ORDERS", 2); ++seed) {
    INFO("PEERQ_TEST_FIRST_ORDER=" << seed);
    RolledInstances instances(seed);
    testkit::SimScheduler& random = instances.scheduler();
    for (std::vector<std::size_t> left{0, 1, 2, 3, 4}; !left.empty();) {
      const std::size_t next = left[random.below(left.size())];
      std::erase(left, next);
      const std::uint64_t former = instances.replace_volume(next);
      // Under load, a machine stalls for a while during the repair.
      instances.run_for(Milliseconds(random.below(1'500)));
      const std::size_t stalled = random.below(instances.size());
      instances.set_frozen(stalled, true);
      instances.run_until([&] { return instances.is_ready(next); }, Milliseconds(random.below(4'000)));
      instances.set_frozen(stalled, false);
      instances.await_readiness(next);
      CHECK(instances.shards_on(former, next) == 0);
    }
    CHECK(instances.queue_at(0, "events").statistics().value().ready == RolledInstances::messages);
  }
}

TEST_CASE("auto join: a replacement is unready for as long as a shard lacks a voter (R42)", "[heavy]") {
  RolledInstances instances(2);
  const std::size_t partner = instances.closest_partner_of(3);
  // Copying a shard must outlast the join, so that the repair can be interrupted.
  const Queue events = instances.queue_at(0, "events");
  for (const std::string& group : numbered(40))
    REQUIRE(events.send(std::string(200'000, 'x'), {.group_id = group}));
  for (std::size_t i = 0; i < instances.size(); ++i) instances.network().set_rate(i, 1'000'000);
  const std::uint64_t former = instances.replace_volume(3);
  // The shards that both had cannot be repaired without this one.
  instances.kill(partner);
  for (std::size_t i = 0; i < instances.size(); ++i) instances.network().set_rate(i, 0);
  CHECK_FALSE(instances.run_until([&] { return instances.is_ready(3); }, 25s));
  CHECK(instances.readiness(3).reason.starts_with("a shard lacks a voter"));
  REQUIRE(instances.shards_on(former, 3) > 0);

  // The other shards must stay available, so a restarted member does not wait for ever.
  const std::size_t restarted = partner == 2 ? 1 : 2;
  instances.kill_and_restart(restarted);
  CHECK(instances.run_until([&] { return instances.is_ready(restarted); }, 15s));

  instances.start(partner);
  instances.await_readiness(3);
  CHECK(instances.shards_on(former, 3) == 0);
}

TEST_CASE("auto join: a replacement that restarts still waits for its predecessor's shards (R42)") {
  RolledInstances instances(2);
  const std::uint64_t former = instances.replace_volume(3);
  REQUIRE(instances.run_until([&] { return instances.replica_count(3) != 0; }));
  instances.kill_and_restart(3);
  instances.await_readiness(3);
  CHECK(instances.shards_on(former, 3) == 0);
}

TEST_CASE("auto join: the replacement of a voter is ready only when it votes (R42)") {
  InstancesRig instances(GENERATE(1U, 2U), 3, 3);
  REQUIRE(instances.node(0)->create_queue("jobs").value().send("job"));
  for (std::size_t next = 0; next < instances.size(); ++next) {
    instances.restart_empty(next);
    instances.network().set_rate(next, 50'000);
    for (auto waited = 0ms; waited < 20s && !instances.is_ready(next); ++waited) instances.run_for(1ms);
    REQUIRE(instances.is_ready(next));
    instances.network().set_rate(next, 0);
    const node::LocalNode& peer = local_node_in(*instances.node(next));
    for (const ShardId shard : {catalog_shard, data_shard}) {
      const auto status = peer.root()->board()->get(shard);
      CHECK(std::ranges::count(status->raft->committed_members, port::ServerRole::voter,
                               &port::Server::role) == 3);
    }
  }
  CHECK(instances.queue_at(0, "jobs").statistics().value().ready == 1);
}

TEST_CASE("auto join: an empty instance does not take members that are slow to answer for a first start") {
  InstancesRig instances(1, 3, 3);
  instances.wipe(2);
  for (const std::size_t member : {0U, 1U}) instances.set_frozen(member, true);
  instances.start(2);
  CHECK_FALSE(instances.run_until([&] { return instances.is_ready(2); }, 5s));
  for (const std::size_t member : {0U, 1U}) instances.set_frozen(member, false);
  instances.settle(instances.size());
}

}  // namespace peerq::test
