// Client::readiness, metrics and confirm_clock, in virtual time.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "api/calls.hpp"
#include "api/monitoring/reports.hpp"
#include "api/node_state.hpp"
#include "node/remote/forwarding.hpp"
#include "peerq/testkit/cluster.hpp"
#include "support/net/simulated_server.hpp"

namespace peerq::test {
namespace {

using namespace std::literals;

/// Three peers with the administrator root and the user ann, who has no rights.
struct MonitoredCluster {
  explicit MonitoredCluster(bool spread = false) : cluster({.full_stack = true, .spread = spread}) {
    for (std::size_t peer = 0; peer < cluster.size(); ++peer) REQUIRE(cluster.start(peer));
    leader = cluster.leader().value();
    follower = (leader + 1) % cluster.size();
    REQUIRE(owner().add_user("root", {.administrator = true}));
    REQUIRE(owner().add_user("ann"));
    run_for(2s);
  }
  Node& owner() { return cluster.node(leader); }
  void run_for(Milliseconds time) { cluster.scheduler().run_for(time); }

  testkit::SimCluster cluster;
  std::size_t leader = 0;
  std::size_t follower = 0;
};

TEST_CASE("monitoring: a client reports its own peer, also after a restart and without a quorum") {
  const bool is_spread = GENERATE(false, true);
  MonitoredCluster scene(is_spread);
  QueueOptions options;
  if (is_spread) options.placement = QueuePlacement::spread;
  scene.owner().create_queue("jobs", options).value().send("one").value();
  scene.run_for(3s);
  const Client client = scene.cluster.connect("root", {scene.follower}).value();
  CHECK(client.readiness().value().ready);
  scene.cluster.kill(scene.follower);
  REQUIRE(scene.cluster.start(scene.follower));
  scene.run_for(15s);
  CHECK_FALSE(client.metrics().value().shards.at(1).is_leader);

  for (std::size_t peer = 0; peer < scene.cluster.size(); ++peer) {
    if (peer != scene.follower) scene.cluster.kill(peer);
  }
  scene.run_for(5s);
  const Readiness readiness = client.readiness().value();
  CHECK(readiness.alive);
  CHECK_FALSE(readiness.ready);
  CHECK(readiness.reason.starts_with("no quorum"));
  CHECK(readiness.without_quorum >= 1s);
  Client later = scene.cluster.connect("root", {scene.follower}).value();
  CHECK(later.metrics().value().totals.ready == 1);
  CHECK(later.confirm_clock());

  scene.cluster.kill(scene.follower);
  CHECK(client.readiness().error() == errc::unreachable);
}

TEST_CASE("monitoring: a client that also uses queues still moves to the leader") {
  MonitoredCluster scene;
  Client client = scene.cluster.connect("root", {scene.follower}).value();
  CHECK_FALSE(client.metrics().value().shards.at(1).is_leader);
  REQUIRE(client.create_queue("jobs"));
  scene.run_for(15s);
  CHECK(client.metrics().value().shards.at(1).is_leader);
}

TEST_CASE("monitoring: hidden queues and other users leave no trace in a user's lists and totals") {
  MonitoredCluster scene;
  scene.owner().create_queue("hers").value().send("x").value();
  const Queue hidden = scene.owner().create_queue("hidden").value();
  for (int i = 0; i < 5; ++i) hidden.send("secret").value();
  REQUIRE(scene.owner().grant("ann", "hidden", Right::send | Right::receive | Right::manage));
  const Client ann = scene.cluster.connect("ann", {scene.leader}).value();
  CHECK(ann.readiness().value().ready);
  CHECK(ann.metrics().value().queues.empty());

  REQUIRE(scene.owner().grant("ann", "hers", GENERATE(Right::monitor, Right::look)));
  const Metrics seen = ann.metrics({.max_queues = 1, .max_users = 1}).value();
  CHECK(seen.queues.at(0).name == "hers");
  CHECK(seen.queues_omitted == 0);
  CHECK(seen.totals.queues == 1);
  CHECK(seen.totals.bytes == 1);
  CHECK(seen.users.at(0).name == "ann");
  CHECK(seen.users_omitted == 0);
  CHECK(seen.usage.requests == 2);

  const Client root = scene.cluster.connect("root", {scene.leader}).value();
  const Metrics all = root.metrics({.max_queues = 1, .max_users = 1}).value();
  CHECK(all.queues.at(0).name == "hidden");
  CHECK(all.queues_omitted == 1);
  CHECK(all.totals.ready == 6);
  CHECK(all.users_omitted == 1);

  REQUIRE(scene.owner().remove_user("ann"));
  CHECK_FALSE(ann.metrics());
}

TEST_CASE("monitoring: only an administrator confirms the clock, and the audit log has each attempt (S64)") {
  MonitoredCluster scene;
  const Queue jobs = scene.owner().create_queue("jobs", {.retention = 48h}).value();
  jobs.send("old").value();
  REQUIRE(scene.owner().grant("ann", "*", Rights::all()));
  scene.cluster.scheduler().clock().jump_wall(100h);
  scene.run_for(3s);
  Client ann = scene.cluster.connect("ann", {scene.leader}).value();
  CHECK(ann.confirm_clock().error() == errc::permission_denied);
  scene.run_for(1s);
  CHECK(jobs.statistics().value().expired == 0);
  Client root = scene.cluster.connect("root", {scene.leader}).value();
  CHECK(root.confirm_clock());
  scene.run_for(1s);
  CHECK(jobs.statistics().value().expired == 1);
  scene.owner().confirm_clock();

  const auto lines = scene.cluster.observer(scene.leader).lines(LogLevel::info);
  CHECK(std::ranges::count(lines, R"(audit: user "ann": confirm the clock: denied)"s) == 1);
  CHECK(std::ranges::count(lines, R"(audit: user "root": confirm the clock: ok)"s) == 1);
  CHECK(std::ranges::count(lines, "audit: the owner: confirm the clock: ok"s) == 1);
}

TEST_CASE("monitoring: a client gets the figures that the node has") {
  SimulatedServer served;
  served.client.create_queue("jobs").value().send("later", {.delay = 1h}).value();
  served.run_for(100ms);
  const std::string direct = peerq::detail::encode_report(served.node.metrics().value());
  const Metrics sent = served.client.metrics({.max_queues = ~std::size_t{0}}).value();
  CHECK(sent.queues.at(0).statistics.delayed == 1);
  CHECK(peerq::detail::encode_report(sent) == direct);
}

TEST_CASE("monitoring: malformed options fail only their call") {
  SimulatedServer served;
  auto& client = *peerq::detail::Access::state(served.client);
  const node::ReadMetrics ask{"x"};
  CHECK(peerq::detail::query(client, ask, 1s).error() == errc::invalid_argument);
  CHECK(served.client.metrics());
}

TEST_CASE("monitoring: the waiting calls are limited, and each of them ends") {
  SimulatedServer served;
  const std::string options = peerq::detail::encode_report(MetricsOptions());
  std::map<errc, std::size_t> ended;
  for (std::size_t i = 0; i <= limits::monitor_calls_waiting_max; ++i) {
    auto request = node::make_query(node::ReadMetrics{options});
    request->inline_done = true;
    request->on_done = [&ended](node::Request& done) { ++ended[done.error.code]; };
    peerq::detail::Access::state(served.node)->core().submit(std::move(request));
  }
  CHECK(ended[errc::limit_exceeded] == 1);
  SECTION("when they are served") {
    served.run_for(10s);
    CHECK(ended[errc::ok] == limits::monitor_calls_waiting_max);
    CHECK(served.client.metrics());
  }
  SECTION("when the node closes") {
    REQUIRE(served.node.close());
    CHECK(ended[errc::ok] + ended[errc::closed] == limits::monitor_calls_waiting_max);
  }
}

}  // namespace
}  // namespace peerq::test
