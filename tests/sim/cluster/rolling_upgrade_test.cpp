// Peers of two versions in one cluster, in virtual time. The older version reads only the older entry format.
#include <set>
#include <vector>

#include "adapters/wire/codec.hpp"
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

TEST_CASE("S53 S63 only a failure that parks a group takes version 12, and only if all members read it") {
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
