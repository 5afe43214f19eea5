// The recovery of a spread shard that has lost its majority, on real directories.

#include <algorithm>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <chrono>
#include <filesystem>

#include "integration/spread/spread.hpp"
#include "integration/support/clustered.hpp"
#include "peerq/backup.hpp"

namespace peerq::test {

using namespace std::chrono_literals;

TEST_CASE("peers of a dead shard are replaced at their addresses, and it is recovered and backed up (S84)",
          "[heavy]") {
  const bool gives_up = GENERATE(false, true);
  CAPTURE(gives_up);
  // The shard is on the only voter and on two learners.
  Clustered cluster(3, 1, "inproc");
  NodeOptions options = cluster.options(0);
  options.call_timeout = 3s;
  REQUIRE(cluster.open(0, options));
  Node& node = cluster.node(0);
  const auto status = [&node] { return node.cluster_status().value(); };
  for (const std::size_t peer : {1U, 2U}) {
    REQUIRE(node.add_peer(cluster.address(peer), {.votes = false, .holds_shards = true}));
    REQUIRE(cluster.open(peer));
  }
  REQUIRE(in_the_end([&] { return status().is_settled(); }));
  const Queue queue = node.create_queue("jobs", spread_over(1)).value();
  const auto ids = send_all(queue, one_per_group(10));
  REQUIRE(in_the_end([&] {
    const auto replicas = status().shards.at(0).replicas;
    return std::ranges::count(replicas, std::optional<std::uint64_t>(0), &ReplicaSummary::lag_bytes) == 3;
  }));

  for (const std::size_t peer : {1U, 2U}) cluster.abandon(peer);
  REQUIRE(in_the_end([&] { return node.recover_shard(4, {.dry_run = true}).has_value(); }));
  for (const std::size_t peer : {1U, 2U}) {
    std::filesystem::remove_all(cluster.directory_of(peer));
    REQUIRE(node.replace_peer(cluster.id_at(0, peer), cluster.address(peer)));
    REQUIRE(cluster.open(peer));
  }
  const std::string backup = cluster.directory().inside("backup");
  if (!gives_up)
    CHECK_THAT(node.backup(backup).error().detail, Catch::Matchers::ContainsSubstring("recover-shard 4"));

  REQUIRE(node.recover_shard(4, {.give_up = gives_up}));
  REQUIRE(in_the_end([&] { return status().is_settled() && queue.statistics().has_value(); }));
  CHECK(std::ranges::count(ids, queue.send("afterwards").value().id) == 0);
  REQUIRE(in_the_end([&] { return status().is_settled() && status().shards.at(0).replicas.size() == 3; }));
  REQUIRE(node.backup(backup));
  cluster.close(0);
  CHECK(inspect(cluster.directory_of(0), {.check = true}).value().damage_count == 0);
  REQUIRE(cluster.open(0));
  REQUIRE(in_the_end([&] { return cluster.node(0).open_queue("jobs").has_value(); }));
  CHECK(drain_bodies(cluster.node(0).open_queue("jobs").value()).size() == (gives_up ? 1 : 11));
}

}  // namespace peerq::test
