// Client::readiness, metrics and confirm_clock, in virtual time.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstddef>
#include <map>
#include <string>
#include <utility>

#include "api/calls.hpp"
#include "api/monitoring/reports.hpp"
#include "api/node_state.hpp"
#include "harness/sim/rig.hpp"
#include "remote/forwarding.hpp"
#include "support/net/simulated_server.hpp"

namespace peerq::test {
namespace {

using namespace std::literals;

/// Besides the administrator, it has the user ann, who has no rights.
struct MonitoredPeers : SimRig {
  explicit MonitoredPeers(bool spread = false) : SimRig({.full_stack = true, .spread = spread}) {
    REQUIRE(leading().add_user("ann"));
    run_for(2s);
  }
};

TEST_CASE("monitoring: a client reports its own peer, also after a restart and without a quorum") {
  const bool is_spread = GENERATE(false, true);
  MonitoredPeers rig(is_spread);
  QueueOptions options;
  if (is_spread) options.placement = QueuePlacement::spread;
  rig.create("jobs", options).send("one").value();
  rig.run_for(3s);
  const Client& client = rig.add_client({rig.follower});
  CHECK(client.readiness().value().ready);
  rig.kill_and_restart(rig.follower);
  rig.run_for(15s);
  CHECK_FALSE(client.metrics().value().shards.at(1).is_leader);

  for (const std::size_t peer : {rig.first, rig.third}) rig.kill(peer);
  rig.run_for(5s);
  const Readiness readiness = client.readiness().value();
  CHECK(readiness.alive);
  CHECK_FALSE(readiness.ready);
  CHECK(readiness.reason.starts_with("no quorum"));
  CHECK(readiness.without_quorum >= 1s);
  Client& later = rig.add_client({rig.follower});
  CHECK(later.metrics().value().totals.ready == 1);
  CHECK(later.confirm_clock());

  rig.kill(rig.follower);
  CHECK(client.readiness().error() == errc::unreachable);
}

TEST_CASE("monitoring: a client that also uses queues still moves to the leader") {
  MonitoredPeers rig;
  Client& client = rig.add_client({rig.follower});
  CHECK_FALSE(client.metrics().value().shards.at(1).is_leader);
  REQUIRE(client.create_queue("jobs"));
  rig.run_for(15s);
  CHECK(client.metrics().value().shards.at(1).is_leader);
}

TEST_CASE("monitoring: hidden queues and other users leave no trace in a user's lists and totals") {
  MonitoredPeers rig;
  rig.create("hers").send("x").value();
  const Queue hidden = rig.create("hidden");
  for (int i = 0; i < 5; ++i) hidden.send("secret").value();
  REQUIRE(rig.leading().grant("ann", "hidden", Right::send | Right::receive | Right::manage));
  const Client ann = rig.connect("ann", {rig.first}).value();
  CHECK(ann.readiness().value().ready);
  CHECK(ann.metrics().value().queues.empty());

  REQUIRE(rig.leading().grant("ann", "hers", GENERATE(Right::monitor, Right::look)));
  const Metrics seen = ann.metrics({.max_queues = 1, .max_users = 1}).value();
  CHECK(seen.queues.at(0).name == "hers");
  CHECK(seen.queues_omitted == 0);
  CHECK(seen.totals.queues == 1);
  CHECK(seen.totals.bytes == 1);
  CHECK(seen.users.at(0).name == "ann");
  CHECK(seen.users_omitted == 0);
  CHECK(seen.usage.requests == 2);

  const Client& root = rig.add_client({rig.first});
  const Metrics all = root.metrics({.max_queues = 1, .max_users = 1}).value();
  CHECK(all.queues.at(0).name == "hidden");
  CHECK(all.queues_omitted == 1);
  CHECK(all.totals.ready == 6);
  CHECK(all.users_omitted == 1);

  REQUIRE(rig.leading().remove_user("ann"));
  CHECK_FALSE(ann.metrics());
}

TEST_CASE("monitoring: only an administrator confirms the clock, and the audit log has each attempt (S64)") {
  MonitoredPeers rig;
  const Queue jobs = rig.create("jobs", {.retention = 48h});
  jobs.send("old").value();
  REQUIRE(rig.leading().grant("ann", "*", Rights::all()));
  rig.scheduler().clock().jump_wall(100h);
  rig.run_for(3s);
  Client ann = rig.connect("ann", {rig.first}).value();
  CHECK(ann.confirm_clock().error() == errc::permission_denied);
  rig.run_for(1s);
  CHECK(jobs.statistics().value().expired == 0);
  Client& root = rig.add_client({rig.first});
  CHECK(root.confirm_clock());
  rig.run_for(1s);
  CHECK(jobs.statistics().value().expired == 1);
  rig.leading().confirm_clock();

  const auto lines = rig.observer(rig.first).lines(LogLevel::info);
  CHECK(std::ranges::count(lines, R"(audit: user "ann": confirm the clock: denied)"s) == 1);
  CHECK(std::ranges::count(lines, R"(audit: user "admin": confirm the clock: ok)"s) == 1);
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
