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
