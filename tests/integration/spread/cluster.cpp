// Spread shards in a cluster: failures, and the moves of replicas when peers come and go.

#include <chrono>
#include <filesystem>
#include <thread>

#include "integration/spread/group_sender.hpp"
#include "integration/spread/spread.hpp"
#include "integration/support/clustered.hpp"

namespace peerq::test {

namespace {

/// Whether every shard has a leader and three replicas that it reaches, and nothing moves.
bool is_whole(const ClusterStatus& status) {
  const auto is_reached = [](const ReplicaSummary& one) { return one.reachable == true && !one.is_lost; };
  return status.is_settled() && std::ranges::all_of(status.shards, [&](const ShardSummary& shard) {
           return shard.replicas.size() == 3 && std::ranges::all_of(shard.replicas, is_reached);
         });
}

std::ptrdiff_t replica_folders(const Clustered& cluster, std::size_t peer) {
  std::error_code missing;
  return std::distance(std::filesystem::directory_iterator(cluster.directory_of(peer) + "/shards", missing),
                       {});
}

}  // namespace

TEST_CASE("each peer leads a share of the shards, and any peer serves them through a failure (S84)",
          "[cluster]") {
  OpenedCluster cluster;
  cluster.admit_client();
  REQUIRE(cluster.node(0).configure_shards({.replicas_per_peer = 3}));
  const Queue queue = cluster.node(0).create_queue("jobs", spread_fifo(6)).value();
  CHECK(eventually([&] {
    std::set<std::uint64_t> leaders;
    const ClusterStatus status = cluster.node(1).cluster_status().value();
    for (const ShardSummary& shard : status.shards) leaders.insert(shard.leader);
    return is_whole(status) && leaders.size() == 3;
  }));
  Client client = cluster.connect({1, 2}).value();
  GroupSender sender(client.open_queue("jobs").value());
  std::this_thread::sleep_for(100ms);
  cluster.abandon(0);
  std::this_thread::sleep_for(1s);
  REQUIRE(cluster.open(0));
  REQUIRE(eventually([&] { return is_whole(cluster.node(0).cluster_status().value()); }));
  cluster.close(1);
  sender.check(cluster.node(0).open_queue("jobs").value());
}

TEST_CASE("replicas move to a new peer and off a removed one while messages are sent (S84)") {
  Clustered cluster(4, 3, "tcp");
  cluster.set_election_timeout(1s);  // a removal is refused if another voter was silent for three of them
  cluster.open();
  REQUIRE(cluster.node(0).configure_shards({.replicas_per_peer = 4}));
  const Queue queue = cluster.node(0).create_queue("jobs", spread_fifo(8)).value();
  GroupSender sender(queue);
  REQUIRE(cluster.node(0).add_peer(cluster.address(3), {.votes = false, .holds_shards = true}));
  REQUIRE(cluster.open(3));
  const auto has = [&](std::size_t peer, std::ptrdiff_t replicas) {
    const ClusterStatus status = cluster.node(0).cluster_status().value();
    return is_whole(status) && replicas_on(status, cluster.id_at(0, peer)) == replicas &&
           replica_folders(cluster, peer) == replicas;
  };
  REQUIRE(eventually([&] { return has(0, 3) && has(1, 3) && has(2, 3) && has(3, 3); }));
  CHECK(eventually([&] {
    const auto shards = cluster.node(0).cluster_status().value().shards;
    return std::ranges::count(shards, cluster.id_at(0, 3), &ShardSummary::leader) == 1;
  }));

  cluster.node(0).remove_peer(cluster.id_at(0, 1)).value();
  REQUIRE(eventually([&] { return has(0, 4) && has(2, 4) && has(3, 4) && cluster.id_at(0, 1) == 0; }));
  cluster.abandon(1);
  sender.check(cluster.node(3).open_queue("jobs").value());
}

TEST_CASE("a replica whose directory was deleted is replaced under a new id (S84)") {
  OpenedCluster cluster(3, 0, "inproc");
  REQUIRE(cluster.node(0).create_queue("jobs", spread_over(1)));
  REQUIRE(cluster.node(0).open_queue("jobs").value().send("kept"));
  REQUIRE(eventually([&] { return is_whole(cluster.node(0).cluster_status().value()); }));
  cluster.close(2);
  std::filesystem::remove_all(cluster.directory_of(2) + "/shards");
  REQUIRE(cluster.open(2));
  REQUIRE(eventually([&] {
    const ClusterStatus status = cluster.node(0).cluster_status().value();
    return is_whole(status) && status.shards.at(0).replicas.back().id == 4;
  }));
  cluster.abandon(0);
  CHECK(next_body(cluster.node(2).open_queue("jobs").value()) == "kept");
}

TEST_CASE("a lost replica whose directory is put back serves again (S84)") {
  OpenedCluster cluster(1, 1, "inproc");
  REQUIRE(cluster.node(0).create_queue("jobs", spread_over(1)).value().send("kept"));
  const auto replicas = [&] { return cluster.node(0).cluster_status().value().shards.at(0).replicas; };
  const auto restart_after_renaming = [&](const std::string& from, const std::string& to) {
    cluster.close(0);
    std::filesystem::rename(from, to);
    REQUIRE(cluster.open(0));
  };
  const std::string mounted = cluster.directory_of(0) + "/shards";
  const std::string unmounted = cluster.directory().inside("unmounted");
  restart_after_renaming(mounted, unmounted);
  REQUIRE(eventually([&] { return replicas().at(0).is_lost; }));

  restart_after_renaming(unmounted, mounted);
  REQUIRE(eventually([&] { return !replicas().back().is_lost; }));
  REQUIRE(replicas().size() == 1);
  CHECK(replicas().at(0).id == 1);
  CHECK(next_body(cluster.node(0).open_queue("jobs").value()) == "kept");
}

TEST_CASE("an idle shard slows down, and a call wakes it even if its leader has died (S84)") {
  OpenedCluster cluster(3, 0, "inproc");
  REQUIRE(cluster.node(0).create_queue("jobs", spread_over(1)));
  REQUIRE(cluster.node(0).open_queue("jobs").value().send("first"));
  ShardSummary shard;
  REQUIRE(
      eventually([&] { return (shard = cluster.node(0).cluster_status().value().shards.at(0)).is_idle; }));
  std::size_t leader = 0;
  while (cluster.id_at(0, leader) != shard.leader) ++leader;
  const Queue queue = cluster.node((leader + 1) % 3).open_queue("jobs").value();
  cluster.abandon(leader);
  REQUIRE(queue.send("second"));
  CHECK(drain_bodies(queue) == std::vector<std::string>{"first", "second"});
}

TEST_CASE("a single node with spread queues becomes a cluster that replicates them (S84)") {
  Clustered cluster(3, 1, "inproc");
  {
    Node alone = Node::open({.data_dir = cluster.directory_of(0)}).value();
    send_all(alone.create_queue("jobs", spread_over(2)).value(), one_per_group(20));
    REQUIRE(alone.close());
  }
  cluster.open();
  for (const std::size_t peer : {std::size_t{1}, std::size_t{2}}) {
    REQUIRE(cluster.node(0).add_peer(cluster.address(peer)));
    REQUIRE(cluster.open(peer));
  }
  REQUIRE(eventually([&] { return is_whole(cluster.node(0).cluster_status().value()); }));
  cluster.abandon(0);
  CHECK(drain_bodies(cluster.node(1).open_queue("jobs").value()).size() == 20);
}

}  // namespace peerq::test
