// Instances with one configuration form a cluster, join it, replace their former selves and leave it.

#include <algorithm>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <chrono>
#include <set>
#include <string>

#include "sim/deployment/instances_rig.hpp"
#include "support/environment.hpp"

namespace peerq::test {
namespace {

using Catch::Matchers::ContainsSubstring;

constexpr std::size_t stored_message_count = 12;

void store_spread_messages(InstancesRig& instances) {
  Node& node = *instances.node(0);
  REQUIRE(node.configure_shards({.replicas_per_peer = 2}));
  const Queue queue =
      node.create_queue("events", {.partitions = 4, .placement = QueuePlacement::spread}).value();
  for (std::size_t i = 0; i < stored_message_count; ++i) REQUIRE(queue.send(std::to_string(i)));
}

void check_spread_messages(InstancesRig& instances) {
  CHECK(instances.queue_at(0, "events").statistics().value().ready == stored_message_count);
}

void require_one_cluster(const InstancesRig& instances) {
  std::optional<ClusterId> cluster;
  for (std::size_t i = 0; i < instances.size(); ++i) {
    const auto& identity = instances.identity(i);
    if (!identity) continue;
    if (cluster.value_or(identity->cluster) != identity->cluster)
      FAIL("two clusters; " << instances.describe());
    cluster = identity->cluster;
  }
}

/// Starts, kills, partitions or heals at random, or wipes an instance that `may_wipe` accepts.
void take_random_step(InstancesRig& instances, const std::function<bool(std::size_t)>& may_wipe) {
  testkit::SimScheduler& random = instances.scheduler();
  const std::size_t instance = random.below(instances.size());
  switch (random.below(11)) {
    case 0: instances.kill(instance); break;
    case 1: instances.isolate(instance); break;
    case 2:
      instances.network().cut(instance,
                              (instance + 1 + random.below(instances.size() - 1)) % instances.size());
      break;
    case 3: instances.network().heal(); break;
    case 4:
    case 5:
      if (may_wipe(instance)) instances.wipe(instance);
      instances.start(instance);
      break;
    case 6:
      instances.network().heal();
      for (std::size_t i = 0; i < instances.size(); ++i) instances.start(i);
      break;
    case 7:  // The peer that creates clusters is alone and empty for long enough to do so.
      instances.isolate(0);
      if (may_wipe(0)) instances.wipe(0);
      instances.start(0);
      instances.run_for(6s);
      break;
    default: instances.start(instance);
  }
  // Some pauses are as short as a handshake.
  instances.run_for(Milliseconds(random.once_in(2) ? random.below(20) : random.below(2'500)));
  require_one_cluster(instances);
}

/// Sends to a queue every 100 ms, and measures how long the sends take.
class SteadySender {
 public:
  SteadySender(testkit::SimScheduler& scheduler, Queue queue)
      : scheduler_(scheduler), queue_(std::move(queue)) {
    send();
  }

  void stop() noexcept { is_stopped_ = true; }

  std::size_t started = 0;
  std::size_t acknowledged = 0;
  std::chrono::nanoseconds longest{0};

 private:
  void send() {
    if (is_stopped_) return;
    ++started;
    queue_.send_async("load", {}, [this, began = scheduler_.now()](const Result<Sent>& sent) {
      acknowledged += sent ? 1U : 0U;
      longest = std::max(longest, scheduler_.now() - began);
    });
    scheduler_.after(100ms, [this] { send(); });
  }

  testkit::SimScheduler& scheduler_;
  const Queue queue_;
  bool is_stopped_ = false;
};

std::uint64_t order_count() { return number_from_environment("PEERQ_TEST_ORDERS", 8); }

/// It ignores PEERQ_SEED, because in a short run nearly all orders could lose their quorum by chance.
std::uint64_t seed_of_order(std::uint64_t order) {
  return number_from_environment("PEERQ_TEST_FIRST_ORDER", 1) + order;
}

}  // namespace

TEST_CASE("auto join: R47 an initial member is not ready without its cluster, and logs what to do") {
  InstancesRig instances(1, 3);
  for (std::size_t i = 0; i < 2; ++i) {
    instances.start(i);
    CHECK_FALSE(instances.run_until([&] { return instances.is_ready(i); }, 4s));
    CHECK(instances.readiness(i).alive);
    CHECK(instances.count_logged(i, "podManagementPolicy: Parallel") == 1);
  }
  CHECK_FALSE(instances.identity(0));
  instances.settle(3);
  CHECK(instances.count_logged(0, "cannot reach itself") == 0);
}

TEST_CASE("auto join: an initial member that cannot reach itself says so") {
  InstancesRig instances(1, 3);
  instances.options(0).listen = std::exchange(instances.options(0).address, "sim://1");
  instances.start(0);
  instances.run_for(10s);
  CHECK(instances.count_logged(0, "cannot reach itself at sim://1") == 1);
}

TEST_CASE("auto join: new instances join as learners, and a wiped one replaces itself in the same role") {
  InstancesRig instances(2, 5, 3);
  store_spread_messages(instances);
  instances.settle(5);
  const auto wiped = GENERATE(std::size_t{0}, std::size_t{4});
  const PeerId former = instances.identity(wiped)->peer;
  instances.restart_empty(wiped);
  REQUIRE(instances.run_until([&] { return instances.is_ready(wiped); }));
  CHECK(instances.node(wiped) != nullptr);
  instances.settle(5);
  CHECK(instances.identity(wiped)->peer != former);
  const ClusterStatus status = instances.node(0)->cluster_status().value();
  for (const PeerStatus& peer : status.peers) CHECK(peer.votes == (peer.address < "sim://3"));
  check_spread_messages(instances);
}

TEST_CASE("auto join: an instance can be admitted by a member that has no log yet") {
  InstancesRig instances(2, 4, 3);
  REQUIRE(instances.node(1)->transfer_leadership(instances.id(1)));
  instances.restart_empty(0);
  REQUIRE(instances.run_until([&] { return instances.node(0) != nullptr; }));
  // The first listed peer that answers is believed.
  instances.run_for(Milliseconds(GENERATE(0, 300)));
  instances.settle(4);
}

TEST_CASE("auto join: a wiped voter replaces itself although its absence holds up the passing of a vote") {
  InstancesRig instances(2, 4);
  for (std::size_t i = 0; i < instances.size(); ++i) instances.options(i).zone = std::string(1, "aabc"[i]);
  instances.settle(3);
  REQUIRE(instances.node(0)->transfer_leadership(instances.id(0)));
  instances.run_for(2s);
  // The leader chooses the new instance as a voter before it misses the other one.
  instances.wipe(2);
  instances.start(3);
  instances.run_for(3s);
  instances.settle(4);
}

TEST_CASE("auto join: two peers leave at once, and each call returns when its replicas have moved") {
  InstancesRig instances(3, 5, 5);
  store_spread_messages(instances);
  REQUIRE(instances.replica_count(3) + instances.replica_count(4) > 0);
  REQUIRE(instances.node(4)->create_queue("ledger", {.durability = Durability::interval}));
  CHECK(instances.node(4)->leave_cluster(60s).error() == errc::in_use);
  REQUIRE(instances.node(4)->delete_queue("ledger"));
  const auto early = instances.node(4)->leave_cluster(20ms);
  REQUIRE(early.error() == errc::timeout);
  for (const std::size_t leaving : {std::size_t{3}, std::size_t{4}}) {
    REQUIRE(instances.node(leaving)->leave_cluster(60s));
    CHECK(replicas_on(instances.node(0)->cluster_status().value(), instances.id(leaving)) == 0);
    CHECK_FALSE(instances.is_ready(leaving));
    CHECK(instances.node(leaving)->leave_cluster(1ms));
    instances.kill(leaving);
  }
  instances.settle(3);
  check_spread_messages(instances);

  // The directory has left for good, but its address can be used again.
  instances.start(3);
  instances.run_for(5s);
  CHECK(instances.are_settled(3));
  instances.wipe(3);
  instances.settle(4);
}

TEST_CASE("auto join: growing, losing the leader's directory and shrinking delay no send by 3 s") {
  InstancesRig instances(7, 5, 3);
  store_spread_messages(instances);
  Node& node = *instances.node(0);
  SteadySender shared(instances.scheduler(), node.create_queue("orders").value());
  SteadySender spread(instances.scheduler(), node.open_queue("events").value());
  instances.settle(5);
  CHECK(node.transfer_leadership(instances.id(1)));
  instances.wipe(1);
  instances.settle(5);
  for (const std::size_t leaving : {std::size_t{3}, std::size_t{4}}) {
    CHECK(instances.node(leaving)->leave_cluster(60s));
    instances.kill(leaving);
  }
  shared.stop();
  spread.stop();
  instances.run_for(3s);
  for (const SteadySender* sender : {&shared, &spread}) {
    CHECK(sender->acknowledged == sender->started);
    CHECK(sender->longest < 3s);
  }
  CHECK(node.open_queue("orders").value().statistics().value().ready == shared.started);
}

TEST_CASE("auto join: voters leave until only one is left, which may not") {
  InstancesRig instances(4, 3, 3);
  REQUIRE(instances.node(1)->leave_cluster(60s));
  REQUIRE(instances.node(2)->leave_cluster(60s));
  instances.settle(1);
  CHECK(instances.node(0)->leave_cluster(60s).error() == errc::invalid_argument);
}

TEST_CASE("auto join: a peer that is rejected for its key has not left") {
  InstancesRig instances(6, 3, 3);
  instances.kill(2);
  instances.options(2).key_file = instances.make_key("other");
  instances.start(2);
  instances.run_for(10s);
  REQUIRE(instances.node(2) != nullptr);
  CHECK(instances.node(2)->leave_cluster(20s).error() == errc::peer_rejected);
  CHECK(instances.node(0)->cluster_status().value().peers.size() == 3);
}

TEST_CASE("auto join: an instance with another key or another's address changes no member") {
  InstancesRig instances(5, 5, 4);
  const std::set members{instances.id(0), instances.id(1), instances.id(2), instances.id(3)};
  std::string reason;
  SECTION("another key") {
    instances.options(4).key_file = instances.make_key("other.key");
    reason = "the keys differ";
  }
  SECTION("the address of a member, even one that is down") {
    instances.options(4).listen = std::exchange(instances.options(4).address, "sim://3");
    instances.kill(3);
    reason = "address does not lead to it";
  }
  SECTION("the members have not opted in") {
    for (std::size_t i = 0; i < SimInstances::listed; ++i) {
      instances.kill(i);
      instances.options(i).auto_join = false;
      instances.start(i);
    }
    reason = "no `auto_join`";
  }
  instances.start(4);
  instances.run_for(13s);
  CHECK(instances.node(4) == nullptr);
  CHECK_FALSE(instances.is_ready(4));
  CHECK_THAT(instances.failure(4).detail, ContainsSubstring(reason));
  CHECK(instances.member_ids(instances.node(0)->cluster_status().value()) == members);
}

TEST_CASE("auto join: initial members that have all lost their directories do not abandon the others") {
  InstancesRig instances(6, 4, 4);
  // The remaining member reaches only one of them.
  const auto reached = GENERATE(std::size_t{0}, std::size_t{2});
  for (std::size_t i = 0; i < SimInstances::listed; ++i) {
    instances.wipe(i);
    if (i != reached) instances.network().cut(3, i);
  }
  for (std::size_t i = 0; i < SimInstances::listed; ++i) {
    instances.start(i);
    instances.run_for(1s);
  }
  instances.run_for(reached == 0 ? 90s : 25s);
  CHECK_FALSE(instances.identity(0));
  CHECK_FALSE(instances.is_ready(0));
  CHECK_THAT(instances.failure(0).detail, ContainsSubstring("members of an existing cluster connect"));
}

TEST_CASE("auto join: no order of starts, wipes and partitions forms a second cluster or removes a member") {
  std::uint64_t with_quorum = 0;
  for (std::uint64_t order = 0; order < order_count(); ++order) {
    INFO("PEERQ_TEST_FIRST_ORDER=" << seed_of_order(order));
    InstancesRig instances(seed_of_order(order), 5);
    // The one condition: while any directory has the cluster, a listed one does.
    const auto may_wipe = [&](std::size_t wiped) {
      bool is_known = false;
      for (std::size_t i = 0; i < instances.size(); ++i) {
        if (i == wiped || !instances.identity(i)) continue;
        if (i < SimInstances::listed) return true;
        is_known = true;
      }
      return !is_known;
    };
    for (int step = 0; step < 40; ++step) take_random_step(instances, may_wipe);
    instances.network().heal();
    for (std::size_t i = 0; i < instances.size(); ++i) instances.start(i);
    // A removed directory never returns, so this also finds a wrong removal at any earlier step.
    const bool is_settled = instances.run_until([&] { return instances.are_settled(5); }, 30s);
    require_one_cluster(instances);
    with_quorum += is_settled ? 1 : 0;
    for (std::size_t i = 0; !is_settled && i < instances.size(); ++i) {
      if (instances.node(i) != nullptr && instances.node(i)->list_queues()) FAIL(instances.describe());
    }
  }
  CHECK(with_quorum >= order_count() / 4);
}

TEST_CASE("auto join: with one lost directory at a time, every order ends with all members and messages") {
  for (std::uint64_t order = 0; order < order_count() / 2; ++order) {
    INFO("PEERQ_TEST_FIRST_ORDER=" << seed_of_order(order));
    InstancesRig instances(seed_of_order(order), 5, 3);
    store_spread_messages(instances);
    for (int round = 0; round < 2; ++round) {
      const std::size_t victim = instances.scheduler().below(instances.size());
      for (int step = 0; step < 12; ++step)
        take_random_step(instances, [victim](std::size_t wiped) { return wiped == victim; });
      instances.network().heal();
      instances.settle(5);
    }
    check_spread_messages(instances);
  }
}

}  // namespace peerq::test
