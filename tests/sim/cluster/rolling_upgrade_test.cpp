// Peers of two versions in one cluster, in virtual time. The older version reads only the older entry format.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <string>

#include "peerq/testkit/cluster.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using testkit::SimCluster;

namespace {

constexpr engine::EntryVersions older{.common = 2, .newest = 2};
constexpr engine::EntryVersions newer{.common = 2, .newest = 3};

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

}  // namespace

TEST_CASE("S53 a cluster writes the entry format of its oldest peer until the last peer is upgraded") {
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

  // A downgrade is not possible: the older version stops and logs the format that it found.
  restart(cluster, 2, older);
  send(cluster);
  CHECK(cluster.observer(2).times(NodeEvent::shard_stopped) >= 1);
  const auto errors = cluster.observer(2).lines(LogLevel::error);
  CHECK(std::any_of(errors.begin(), errors.end(), [](const std::string& line) {
    return line.find("format version 3, but this peerq reads only up to 2") != std::string::npos;
  }));
}
