// Peers of two versions in one cluster, in virtual time. The older version reads only the older entry format.
#include <set>
#include <span>
#include <vector>

#include "adapters/wire/codec.hpp"
#include "api/node_state.hpp"
#include "api/queue/receive.hpp"
#include "call/request.hpp"
#include "harness/sim/played_releases.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {

namespace {

void restart_with(SimRig& rig, std::size_t peer, const engine::EntryVersions& versions) {
  rig.set_versions(peer, versions);
  rig.restart(peer);
  rig.run_for(2s);
}

void send_order(SimRig& rig) {
  REQUIRE(rig.queue("orders").send("one"));
  rig.run_for(1s);
}

std::set<std::uint16_t> logged_versions(SimRig& rig, std::size_t peer) {
  const auto codec = wire::make_codec();
  const auto decoder = codec->make_decoder();
  std::set<std::uint16_t> versions;
  const auto visit = [&](const port::LogRecord& record) -> Result<void> {
    if (record.type == port::EntryType::command)
      versions.insert(decoder->decode(record.body).value().header.version);
    return {};
  };
  for (const ShardId shard : {catalog_shard, data_shard}) {
    const testkit::SimPeerProgress progress = rig.progress(peer, shard);
    REQUIRE(rig.store(peer)->log().read(shard, progress.first, progress.last, visit));
  }
  return versions;
}

std::vector<Delivery> receive_for_window(const Queue& queue) {
  const auto& handle = detail::Access::handle(queue);
  const auto request = detail::receive_request({.max_messages = 10});
  request->is_for_window = true;
  detail::address(*request, *handle);
  request->arrived_at = request->wait_until = detail::wait_until(*handle->node, {});
  handle->node->call(request, 5s);
  return detail::deliveries_of(*request, std::span(&handle, 1)).value();
}

}  // namespace

TEST_CASE("S53 a new entry has version 11, without waiting for the report of a member") {
  SimRig rig(SimRig::stopped, {});
  rig.form();
  rig.kill_all();
  for (const std::size_t peer : {0U, 1U}) REQUIRE(rig.start(peer));
  const Queue orders = rig.create("orders");
  REQUIRE(orders.retry_now(std::vector{orders.send("one").value().id}));
  CHECK(logged_versions(rig, rig.await_leader()) == std::set<std::uint16_t>{11});
}

TEST_CASE("S53 S63 a failure takes version 12 only if it parks a group, and if all members read it") {
  const bool has_old_member = GENERATE(false, true);
  SimRig rig(SimRig::stopped, {});
  if (has_old_member) rig.set_versions(2, {.newest = 11});
  rig.form();
  if (rig.await_leader() != 0) rig.make_leader(0);
  const Queue jobs = rig.create("jobs", {.visibility_timeout = 1s, .max_receives = 1});
  const Queue steps =
      rig.create("steps", {.type = QueueType::fifo, .visibility_timeout = 1s, .max_receives = 3});
  REQUIRE(jobs.send("is parked alone"));
  REQUIRE(steps.send("fails", {.time_to_live = 20s, .group_id = "a"}));
  REQUIRE(steps.send("follows", {.group_id = "a"}));
  REQUIRE(steps.park_group("b"));
  REQUIRE(jobs.receive().value().size() == 1);
  REQUIRE(steps.receive().value().at(0).nack({.delay = 0s}));
  REQUIRE(steps.receive().value().size() == 1);
  rig.run_for(2s);
  const Delivery last = steps.receive().value().at(0);
  CHECK(logged_versions(rig, 0) == std::set<std::uint16_t>{11});

  SECTION("a reject") { REQUIRE(last.reject("no")); }
  SECTION("an expired lease") { rig.run_for(2s); }
  CHECK(logged_versions(rig, 0).contains(12) == !has_old_member);
  CHECK(rig.lines_containing(0, LogLevel::warning, "group \"a\" is parked") == 1);
  rig.run_for(20s);
  CHECK(receive_bodies(steps) == (has_old_member ? Bodies{} : Bodies{"follows"}));
  CHECK(steps.resume_parked_groups().value() == 0);
  CHECK(steps.resume_parked_groups({.all_groups = true}).value() == (has_old_member ? 2 : 1));
  CHECK(rig.converges());
}

TEST_CASE(
    "S29 S43 S53 the turns of groups take version 12 only where they matter, and if all members read it") {
  const bool has_old_member = GENERATE(false, true);
  SimRig rig(SimRig::stopped, {.full_stack = true});
  if (has_old_member) rig.set_versions(2, {.newest = 11});
  rig.form();
  if (rig.await_leader() != 0) rig.make_leader(0);
  const Queue jobs = rig.create("jobs");
  const Queue steps = rig.create("steps", {.type = QueueType::fifo});
  REQUIRE(jobs.send("has no group"));
  CHECK_FALSE(detail::Access::state(receive_for_window(jobs).at(0))->keeps_turn);
  REQUIRE(jobs.send("low", {.priority = 1, .group_id = "a"}));
  REQUIRE(jobs.send("high", {.priority = 8, .group_id = "b"}));
  REQUIRE(jobs.receive().value().size() == 1);
  CHECK(logged_versions(rig, 0) == std::set<std::uint16_t>{11});

  SECTION("a window, through a client and a follower") {
    for (const char* group : {"a", "a", "b"}) REQUIRE(steps.send("step", {.group_id = group}));
    const std::vector<Delivery> held = receive_for_window(rig.client_queue("steps", {1}));
    CHECK(held.size() == (has_old_member ? 3 : 2));
    for (const Delivery& one : held) CHECK(detail::Access::state(one)->keeps_turn == !has_old_member);
  }
  SECTION("a group at two levels") {
    REQUIRE(jobs.send("high", {.priority = 8, .group_id = "a"}));
    REQUIRE(jobs.receive().value().size() == 1);
    CHECK_FALSE(logged_versions(rig, 0).contains(12));
    for (int i = 0; i < 10; ++i) REQUIRE(jobs.send("high", {.priority = 8, .group_id = "a"}));
    REQUIRE(jobs.receive().value().size() == 1);
  }
  CHECK(logged_versions(rig, 0).contains(12) == !has_old_member);
  CHECK(rig.converges());
}

TEST_CASE("S45 the log names 50 parked groups in a minute, and says where to find the others") {
  SimRig rig;
  const Queue steps = rig.create("steps", {.type = QueueType::fifo, .max_receives = 1});
  const auto park = [&](const Bodies& groups) {
    for (const std::string& group : groups) {
      REQUIRE(steps.send("step", {.group_id = group}));
      REQUIRE(steps.receive({.visibility_timeout = 1ms}));  // can end before the receive is applied
    }
    rig.run_for(1min);
  };
  park(numbered(60));
  CHECK(rig.lines_containing(rig.first, LogLevel::warning, "has used up its attempts") == 50);
  CHECK(rig.lines_containing(rig.first, LogLevel::warning, "`peerq group list steps --state parked`") == 1);
  park({"later"});
  CHECK(rig.lines_containing(rig.first, LogLevel::warning, "group \"later\" is parked") == 1);
  CHECK(steps.resume_parked_groups().value() == 61);
}

TEST_CASE("S53 a cluster writes the floor until it uses a newer feature") {
  SimRig rig(SimRig::stopped, {});
  for (std::size_t i = 0; i < rig.size(); ++i) rig.set_versions(i, older_release);
  rig.form();
  rig.create("orders");
  for (const std::size_t upgraded : {0U, 1U, 2U}) {
    restart_with(rig, upgraded, newer_release);
    // Only a leader could write entries that the others cannot read.
    rig.make_leader(upgraded);
    rig.run_for(1s);
    send_order(rig);
    for (std::size_t i = 0; i < rig.size(); ++i) CHECK(rig.times(i, NodeEvent::shard_stopped) == 0);
  }

  CHECK(logged_versions(rig, 2) == std::set<std::uint16_t>{9});

  // After a newer feature, the older version stops and logs the format that it found.
  REQUIRE(rig.node(2).transfer_leadership(1));
  rig.run_for(1s);
  REQUIRE(rig.close(2));
  const Queue orders = rig.queue_at(0, "orders");
  REQUIRE(orders.retry_now(std::vector{orders.send("two").value().id}));
  CHECK(logged_versions(rig, 0) == std::set<std::uint16_t>{9, 10});
  rig.set_versions(2, older_release);
  REQUIRE(rig.start(2));
  rig.run_for(2s);
  send_order(rig);
  CHECK(rig.times(2, NodeEvent::shard_stopped) >= 1);
  CHECK(rig.lines_containing(2, LogLevel::error, "format version 10, but this peerq reads only up to 9") > 0);
}

}  // namespace peerq::test
