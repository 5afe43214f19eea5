// The recovery of a spread shard that has lost its majority, on real directories.

#include <algorithm>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <chrono>
#include <filesystem>
#include <memory>
#include <string>
#include <thread>

#include "harness/storage/damaged_files.hpp"
#include "integration/spread/spread.hpp"
#include "integration/support/clustered.hpp"
#include "integration/support/recorded_log.hpp"
#include "peerq/backup.hpp"
#include "peerq/salvage.hpp"

namespace peerq::test {

namespace {

/// Ends both learners, and waits until the first peer would recover shard 4.
void lose_both_learners(Clustered& cluster) {
  for (const std::size_t peer : {1U, 2U}) cluster.abandon(peer);
  REQUIRE(eventually([&] { return cluster.node(0).recover_shard(4, {.dry_run = true}).has_value(); }));
}

}  // namespace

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
  REQUIRE(eventually([&] { return status().is_settled(); }));
  const Queue queue = node.create_queue("jobs", spread_over(1)).value();
  const auto ids = send_all(queue, one_per_group(10));
  REQUIRE(eventually([&] {
    const auto replicas = status().shards.at(0).replicas;
    return std::ranges::count(replicas, std::optional<std::uint64_t>(0), &ReplicaSummary::lag_bytes) == 3;
  }));

  lose_both_learners(cluster);
  for (const std::size_t peer : {1U, 2U}) {
    std::filesystem::remove_all(cluster.directory_of(peer));
    REQUIRE_NOTHROW(node.replace_peer(cluster.id_at(0, peer), cluster.address(peer)).value());
    REQUIRE(cluster.open(peer));
  }
  const std::string backup = cluster.directory().inside("backup");
  if (!gives_up)
    CHECK_THAT(node.backup(backup).error().detail, Catch::Matchers::ContainsSubstring("recover-shard 4"));

  REQUIRE_NOTHROW(node.recover_shard(4, {.give_up = gives_up}).value());
  REQUIRE(eventually([&] { return status().is_settled() && queue.statistics().has_value(); }));
  CHECK(!std::ranges::contains(ids, queue.send("afterwards").value().id));
  REQUIRE(eventually([&] { return status().is_settled() && status().shards.at(0).replicas.size() == 3; }));
  REQUIRE(node.backup(backup));
  cluster.close(0);
  CHECK(inspect(cluster.directory_of(0), {.check = true}).value().damage_count == 0);
  REQUIRE(cluster.open(0));
  REQUIRE(eventually([&] { return cluster.node(0).open_queue("jobs").has_value(); }));
  CHECK(drain_bodies(cluster.node(0).open_queue("jobs").value()).size() == (gives_up ? 1 : 11));
}

TEST_CASE("a recovery from a damaged survivor keeps the replicas, and advises a salvage that works (S84)",
          "[heavy]") {
  using Catch::Matchers::ContainsSubstring;
  Clustered cluster(3, 1, "inproc");
  const auto log = std::make_shared<RecordedLog>();
  NodeOptions options = cluster.options(0);
  options.observer = log;
  REQUIRE(cluster.open(0, options));
  const auto is_copied = [&cluster] {
    const auto status = cluster.node(0).cluster_status();
    return status && status->is_settled() && status->shards.size() == 1 &&
           std::ranges::count(status->shards[0].replicas, std::optional<std::uint64_t>(0),
                              &ReplicaSummary::lag_bytes) == 3;
  };
  for (const std::size_t peer : {1U, 2U}) {
    REQUIRE(cluster.node(0).add_peer(cluster.address(peer), {.votes = false, .holds_shards = true}));
    REQUIRE(cluster.open(peer));
  }
  REQUIRE(eventually([&] { return cluster.node(0).cluster_status().value().is_settled(); }));
  REQUIRE(cluster.node(0).create_queue("jobs", spread_over(1)));
  for (const char* body : {"first", "the body to be damaged", "last"})
    REQUIRE(cluster.node(0).open_queue("jobs").value().send(body));
  REQUIRE(eventually(is_copied));
  const auto folder_of = [&cluster](std::size_t peer) {
    return std::filesystem::directory_iterator(cluster.directory_of(peer) + "/shards")->path().string();
  };
  const std::string survivor = folder_of(0);
  const std::string former = folder_of(1);
  cluster.close(0);
  flip_bit_in(survivor + "/state/data.mdb", "the body to be damaged");
  REQUIRE(cluster.open(0, options));
  REQUIRE(eventually(is_copied));
  // The restarted leader must learn the versions of the other peers, which come with the status reports.
  REQUIRE(eventually([&] {
    return std::ranges::all_of(cluster.node(0).cluster_status().value().peers,
                               [](const PeerStatus& peer) { return peer.applied.has_value(); });
  }));
  std::this_thread::sleep_for(1s);  // the catalog's reports are separate, and the status does not show them

  lose_both_learners(cluster);
  const auto dry_run = [&cluster] { return cluster.node(0).recover_shard(4, {.dry_run = true}); };
  REQUIRE_NOTHROW(cluster.node(0).recover_shard(4).value());
  REQUIRE(eventually([&] { return dry_run().error().detail.starts_with("no intact replica"); }));
  CHECK(log->count(LogLevel::error, "run peerq salvage") != 0);
  CHECK_THAT(dry_run().error().detail, ContainsSubstring("peerq salvage") && !ContainsSubstring("restart"));
  CHECK_THAT(cluster.node(0).recover_shard(4, {.give_up = true, .dry_run = true}).value().warning,
             ContainsSubstring("peerq salvage"));

  REQUIRE(cluster.node(0).create_queue("later"));
  REQUIRE(cluster.open(1));
  REQUIRE(eventually([&] { return cluster.node(1).open_queue("later").has_value(); }));
  std::this_thread::sleep_for(1s);  // time in which it would delete its former replica
  CHECK(std::filesystem::exists(former));
  cluster.abandon(1);
  cluster.close(0);
  const SalvageSummary saved = salvage(cluster.directory_of(0), cluster.directory().inside("saved")).value();
  const auto jobs = std::ranges::find(saved.queues, std::string("jobs"), &SalvagedQueue::name);
  REQUIRE(jobs != saved.queues.end());
  CHECK(jobs->messages == 2);
}

}  // namespace peerq::test
