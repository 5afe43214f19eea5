// Node::metrics and Node::readiness against known traffic, in the simulator.

#include <algorithm>
#include <numeric>
#include <string>
#include <vector>

#include "peerq/node_access.hpp"
#include "sim/node_rig.hpp"

namespace peerq::test {
namespace {

std::vector<std::string> reported_queues(const Metrics& metrics) {
  std::vector<std::string> names;
  for (const QueueMetrics& queue : metrics.queues) names.push_back(queue.name);
  return names;
}

UsageMetrics reported_usage(const Node& node, std::string_view user) {
  const Metrics metrics = node.metrics().value();
  const auto found = std::ranges::find(metrics.users, user, &UserMetrics::name);
  return found != metrics.users.end() ? found->usage : UsageMetrics();
}

TEST_CASE("metrics: the figures match the traffic") {
  NodeRig rig;
  const Queue orders = rig.create("orders");
  const Queue cache = rig.create("cache", {.durability = Durability::memory});
  const Metrics before = rig.node->metrics().value();
  const std::string body(1'000, 'x');
  for (int i = 0; i < 4; ++i) orders.send(body).value();
  orders.send(body, {.delay = 1h}).value();
  cache.send(body).value();
  orders.erase(orders.receive().value().at(0).receipt()).value();
  orders.receive().value();
  rig.run_for(5s);

  const Metrics after = rig.node->metrics().value();
  REQUIRE(reported_queues(after) == std::vector<std::string>{"cache", "orders"});
  const QueueStatistics& stats = after.queues[1].statistics;
  CHECK(std::vector{stats.ready, stats.delayed, stats.in_flight, stats.sent, stats.received, stats.deleted} ==
        std::vector<std::uint64_t>{2, 1, 1, 5, 2, 1});
  CHECK(stats.oldest_age >= 5s);
  CHECK(after.totals.ready == 3);
  CHECK(after.totals.bytes == 5'000);
  CHECK(after.totals.oldest_age == stats.oldest_age);
  CHECK(after.usage.requests - before.usage.requests == 9);
  CHECK(after.usage.bytes_in / 6 / 100 == 10);
  CHECK(after.usage.bytes_out == after.usage.bytes_in / 3);
  const LatencyHistogram& sends = after.send_latency;
  CHECK(sends.count == 6);
  CHECK(std::accumulate(sends.buckets.begin(), sends.buckets.end(), std::uint64_t{0}) == 6);
  CHECK(sends.sum > 0us);
  CHECK(sends.sum < 5s);
  CHECK(after.commit_latency.count - before.commit_latency.count >= 8);
  CHECK(after.commit_latency.sum > before.commit_latency.sum);
  REQUIRE(after.shards.size() == 2);
  CHECK(after.shards[1].name == "data");
  CHECK(after.shards[1].is_leader);
  CHECK(after.shards[1].applied > before.shards[1].applied);

  rig.node->delete_queue("cache").value();
  CHECK(cache.send(body).error() == errc::queue_deleted);
  CHECK(rig.node->metrics().value().failed_sends == 1);
  CHECK(rig.node->metrics().value().totals.queues == 1);
  CHECK(rig.node->readiness().ready);
  REQUIRE(rig.node->close());
  CHECK(rig.node->metrics().error() == errc::closed);
  CHECK_FALSE(rig.node->readiness().alive);
}

TEST_CASE("metrics: a backlog among many queues is found, and the selection is stable for similar queues") {
  NodeRig rig;
  constexpr std::size_t count = 4'200;  // more than one call reads
  std::vector<Queue> queues;
  for (std::size_t i = 0; i < count; ++i) queues.push_back(rig.create("q" + std::to_string(i)));
  const auto fill = [&](std::size_t queue, int messages) {
    for (int i = 0; i < messages; ++i) queues[queue].send("m").value();
  };
  const auto report = [&] {
    rig.node->metrics({.max_queues = 2}).value();
    return reported_queues(rig.node->metrics({.max_queues = 2}).value());
  };
  fill(count - 1, 10);
  const Metrics first = rig.node->metrics({.max_queues = 2}).value();
  CHECK(reported_queues(first) == std::vector<std::string>{"q0", "q1"});
  CHECK(first.queues_omitted == count - 2);
  CHECK(first.totals.ready == 0);
  CHECK(report() == std::vector<std::string>{"q0", "q4199"});

  fill(0, 10);
  fill(7, 19);
  CHECK(report() == std::vector<std::string>{"q0", "q4199"});
  CHECK(rig.node->metrics({.max_queues = 0}).value().totals.ready == 39);
  fill(0, 1);
  fill(7, 2);
  CHECK(report() == std::vector<std::string>{"q0", "q7"});

  queues[7].purge().value();
  CHECK(report() == std::vector<std::string>{"q0", "q7"});
  rig.run_for(15min);
  CHECK(report() == std::vector<std::string>{"q0", "q4199"});
}

TEST_CASE("metrics: a user's traffic counts once, at the peer that the user talks to") {
  SimRig rig({.full_stack = true, .spread = true});
  Node& follower = rig.node(rig.follower);
  follower.create_queue("plain").value();
  follower.create_queue("spread", {.placement = QueuePlacement::spread}).value();
  for (const char* name : {"ann", "bob"}) follower.add_user(name, {.administrator = true}).value();
  const AccessKey key = follower.add_access_key("bob").value();
  rig.run_for(1s);
  Client ann = rig.connect("ann", {0, 1, 2}).value();
  const NodeAccess access(follower);
  UserHandle bob = access.as(access.find_access_key(key.id).value().user);
  for (const char* queue : {"plain", "spread"}) {
    ann.open_queue(queue).value().send(std::string(1'000, 'x')).value();
    bob.open_queue(queue).value().receive({.wait = 5s}).value();
  }
  rig.run_for(1s);

  std::uint64_t sent_by_ann = 0;
  std::uint64_t sends = 0;
  for (std::size_t peer = 0; peer < rig.size(); ++peer) {
    const Node& node = rig.node(peer);
    const Metrics metrics = node.metrics().value();
    sent_by_ann += reported_usage(node, "ann").bytes_in;
    sends += metrics.send_latency.count;
    CHECK(reported_usage(node, "bob").requests == (&node == &follower ? 4 : 0));
    REQUIRE(reported_queues(metrics) == std::vector<std::string>{"plain", "spread"});
    CHECK(metrics.queues[0].is_leader == (peer == rig.first));
    CHECK(metrics.totals.in_flight == 2);
    REQUIRE(metrics.shards.size() == 3);
    CHECK(metrics.shards[2].leader == follower.cluster_status().value().shards.at(0).leader);
  }
  CHECK(sends == 2);
  CHECK(sent_by_ann / 2 / 100 == 10);
  CHECK(reported_usage(follower, "bob").bytes_out == sent_by_ann);
  const Metrics bounded = follower.metrics({.max_users = 1}).value();
  CHECK(bounded.users.size() == 1);
  CHECK(bounded.users_omitted >= 1);
}

TEST_CASE("metrics: a peer without a quorum is not ready, and still reports what it knows") {
  SimRig rig({.full_stack = true});
  Node& node = rig.node(rig.first);
  node.create_queue("orders").value().send("one").value();
  rig.run_for(1s);
  for (std::size_t peer = 0; peer < rig.size(); ++peer) CHECK(rig.is_ready(peer));
  const ShardMetrics led = node.metrics().value().shards.at(1);
  CHECK(led.leader == rig.first + 1);

  rig.isolate(rig.first);
  rig.run_for(5s);
  CHECK(node.readiness().alive);
  CHECK(node.readiness().reason.starts_with("no quorum"));
  const Metrics alone = node.metrics().value();
  CHECK(alone.queues.at(0).statistics.ready == 1);
  CHECK(alone.shards.at(1).leader == 0);
  Node& new_leader = rig.leading();
  CHECK(new_leader.readiness().ready);
  CHECK(new_leader.metrics().value().shards.at(1).follower_lag > 0);

  rig.heal();
  rig.run_for(10s);
  CHECK(node.readiness().ready);
  const ShardMetrics healed = node.metrics().value().shards.at(1);
  CHECK(healed.term > led.term);
  CHECK(healed.elections > led.elections);
  CHECK(healed.lag == 0);
}

}  // namespace
}  // namespace peerq::test
