// Peers of two versions in one cluster, in virtual time. The older version reads only the older entry format.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <set>
#include <string>
#include <vector>

#include "adapters/wire/codec.hpp"
#include "peerq/testkit/cluster.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using testkit::SimCluster;

namespace {

constexpr engine::EntryVersions older{.newest = engine::entry_version_floor};
constexpr engine::EntryVersions newer{};

void restart(SimCluster& cluster, std::size_t peer, const engine::EntryVersions& versions) {
  REQUIRE(cluster.close(peer));
  cluster.set_versions(peer, versions);
  REQUIRE(cluster.start(peer));
  cluster.scheduler().run_for(2s);
}

void send(SimCluster& cluster) {
  const std::size_t leader = cluster.leader().value();
  REQUIRE(cluster.node(leader).open_queue("orders").value().send("one"));
  cluster.scheduler().run_for(1s);
}

std::set<std::uint16_t> logged_versions(const SimCluster& cluster, std::size_t peer) {
  const auto codec = wire::make_codec();
  const auto decoder = codec->make_decoder();
  std::set<std::uint16_t> versions;
  const auto visit = [&](const port::LogRecord& record) -> Result<void> {
    if (record.type == port::EntryType::command)
      versions.insert(decoder->decode(record.body).value().header.version);
    return {};
  };
  for (const ShardId shard : {catalog_shard, data_shard}) {
    const testkit::SimPeerProgress progress = cluster.progress(peer, shard);
    REQUIRE(cluster.store(peer)->log().read(shard, progress.first, progress.last, visit));
  }
  return versions;
}

}  // namespace

TEST_CASE("S53 a cluster writes the floor until it uses a newer feature") {
  SimCluster cluster;
  for (std::size_t i = 0; i < cluster.size(); ++i) {
    cluster.set_versions(i, older);
    REQUIRE(cluster.start(i));
  }
  REQUIRE(cluster.node(cluster.leader().value()).create_queue("orders"));
  for (const std::size_t upgraded : {0U, 1U, 2U}) {
    restart(cluster, upgraded, newer);
    // Only a leader could write entries that the others cannot read.
    REQUIRE(cluster.node(cluster.leader().value()).transfer_leadership(upgraded + 1));
    cluster.scheduler().run_for(1s);
    send(cluster);
    for (std::size_t i = 0; i < cluster.size(); ++i)
      CHECK(cluster.observer(i).times(NodeEvent::shard_stopped) == 0);
  }

  CHECK(logged_versions(cluster, 2) == std::set<std::uint16_t>{9});

  // After a newer feature, the older version stops and logs the format that it found.
  REQUIRE(cluster.node(2).transfer_leadership(1));
  cluster.scheduler().run_for(1s);
  REQUIRE(cluster.close(2));
  const Queue orders = cluster.node(0).open_queue("orders").value();
  REQUIRE(orders.retry_now(std::vector{orders.send("two").value().id}));
  CHECK(logged_versions(cluster, 0) == std::set<std::uint16_t>{9, 10});
  cluster.set_versions(2, older);
  REQUIRE(cluster.start(2));
  cluster.scheduler().run_for(2s);
  send(cluster);
  CHECK(cluster.observer(2).times(NodeEvent::shard_stopped) >= 1);
  const auto errors = cluster.observer(2).lines(LogLevel::error);
  CHECK(std::any_of(errors.begin(), errors.end(), [](const std::string& line) {
    return line.find("format version 10, but this peerq reads only up to 9") != std::string::npos;
  }));
}
