// Redrives from a queue with two parts, as a server submits them for its clients.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstdint>
#include <memory>

#include "harness/sim/virtual_spread_node.hpp"
#include "integration/spread/spread.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// 40 dead letters of `jobs`, about half in each part of `dead`.
struct RedrivenParts : VirtualSpreadNode {
  RedrivenParts() {
    REQUIRE(node.edit_queue("jobs", [](QueueOptions& options) { options.dead_letter_queue = "dead"; }));
    send_all(jobs, one_per_group(40));
    for (int i = 0; i < 40; ++i) REQUIRE(jobs.receive().value().at(0).reject("failed"));
    REQUIRE(dead.statistics().value().ready == 40);
  }

  /// Opens a session, and returns the origin of its first call.
  engine::Origin first_call() const {
    const auto open = std::make_shared<node::SessionRequest>();
    open->session = SessionId(77);
    open->shard = data_shard;
    service().call(open);
    REQUIRE(open->error == errc::ok);
    return {open->session, 1, {}};
  }

  /// Submits the command and lets a second pass. With a `shard`, only the part on that shard gets it.
  node::RequestPointer submit(engine::StartRedrive command, const engine::Origin& origin,
                              ShardId shard = ShardId()) {
    command.queue = detail::Access::handle(dead)->id;
    node::RequestPointer request = node::make_command(command);
    request->shard = data_shard;
    request->shard = shard;
    request->origin = origin;
    request->deadline = service().clock().steady() + 60s;
    service().submit(request);
    simulation.run_for(1s);
    return request;
  }

  errc redrive(const engine::StartRedrive& command, const engine::Origin& origin, ShardId shard = ShardId()) {
    const auto request = submit(command, origin, shard);
    REQUIRE(request->finished());
    return request->error.code;
  }

  std::uint64_t moved() const { return jobs.statistics().value().ready; }

  const ShardId first_shard = ShardId(4);
  const Queue dead = create_spread("dead", {.partitions = 2});
  const Queue jobs = node.create_queue("jobs", {.partitions = 2, .beside = "dead"}).value();
};

TEST_CASE("a spread redrive needs the rights to manage its queue and to send to its target") {
  RedrivenParts test;
  REQUIRE(test.node.add_user("ann"));
  const engine::Origin ann{SessionId(), 0, test.service().permissions()->find("ann")->principal()};
  const engine::StartRedrive to_jobs{.target = detail::Access::handle(test.jobs)->id, .max_messages = 5};
  // While this one runs, a call that gets as far as asking the parts ends with `in_use`.
  REQUIRE(test.dead.redrive({.rate = 1}));
  CHECK(test.redrive({}, ann) == errc::permission_denied);
  REQUIRE(test.node.grant("ann", "dead", Right::manage));
  CHECK(test.redrive({}, ann) == errc::in_use);
  CHECK(test.redrive(to_jobs, ann) == errc::permission_denied);
  REQUIRE(test.dead.stop_redrive());
  REQUIRE(test.node.grant("ann", "jobs", Right::send));
  const std::uint64_t before = test.moved();
  CHECK(test.redrive(to_jobs, ann) == errc::ok);
  CHECK(test.moved() == before + 5);
}

TEST_CASE("a retry completes a redrive that reached only one part, unless it has a limit (S18, S84)") {
  RedrivenParts test;
  const engine::Origin origin = test.first_call();
  engine::StartRedrive command;
  SECTION("without a limit or rate") {}
  SECTION("with a rate") { command.rate = 4; }
  SECTION("with a limit") { command.max_messages = 5; }
  REQUIRE(test.redrive(command, origin, test.first_shard) == errc::ok);
  REQUIRE(test.moved() < 40);
  const bool is_limited = command.max_messages != 0;
  CHECK(test.redrive(command, origin) == (is_limited ? errc::outcome_unknown : errc::ok));
  test.simulation.run_for(30s);
  CHECK(test.moved() == (is_limited ? 5U : 40U));
}

TEST_CASE("a redrive's status counts a part that started much earlier, but no earlier redrive (S84)") {
  RedrivenParts test;
  const auto reported = [&test] { return test.dead.redrive_status().value().value().moved; };
  const engine::Origin origin = test.first_call();
  REQUIRE(test.redrive({}, origin, test.first_shard) == errc::ok);
  test.simulation.run_for(5s);
  REQUIRE(test.redrive({}, origin) == errc::ok);
  CHECK(reported() == 40);
  test.simulation.run_for(5s);
  REQUIRE(test.redrive({}, engine::Origin{}, test.first_shard) == errc::ok);
  CHECK(reported() == 0);
}

TEST_CASE("a redrive keeps its limit if the first attempt reaches a part during the retry (S18, S84)") {
  RedrivenParts test;
  const engine::Origin origin = test.first_call();
  // The first part tells the retry that it has not applied the call, while the second does not answer yet.
  test.executors.at(2)->set_paused(true);
  const auto retry = test.submit({.max_messages = 30}, origin);
  const auto late = test.submit({.max_messages = 30}, origin, test.first_shard);
  CHECK(late->finished());
  test.executors.at(2)->set_paused(false);
  test.simulation.run_for(1s);
  REQUIRE(retry->finished());
  CHECK(retry->error == errc::outcome_unknown);
  CHECK(test.moved() <= 30);
}

}  // namespace
}  // namespace peerq::test
