// Peers join and leave a running cluster, over each transport.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <filesystem>
#include <string>
#include <thread>

#include "integration/support/clustered.hpp"
#include "peerq/backup.hpp"
#include "support/eventually.hpp"

namespace peerq::test {
namespace {

std::string taken_from(Node& node) { return next_body(node.open_queue("orders").value()); }

/// No peer is joining or leaving, and the cluster has the given size.
bool settles(Clustered& cluster, std::size_t asked, std::size_t peers) {
  return eventually([&] {
    const auto status = cluster.node(asked).cluster_status();
    return status && status->is_settled() && status->peers.size() == peers &&
           std::all_of(status->peers.begin(), status->peers.end(),
                       [](const PeerStatus& peer) { return peer.votes; });
  });
}

/// All that it has now. A log forgets at a checkpoint, and only what is not in memory: so after a restart.
void forget_catalogs_log(Clustered& cluster, std::size_t peer) {
  const auto restart = [&] {
    cluster.close(peer);
    ShardInspection catalog = inspect(cluster.directory_of(peer)).value().shards.front();
    REQUIRE(cluster.open(peer));
    return catalog;
  };
  const std::uint64_t had = restart().last_index;
  int queues = 0;
  do {
    REQUIRE(++queues < 20);
    REQUIRE(cluster.node(peer).create_queue("q" + std::to_string(peer) + "-" + std::to_string(queues)));
    std::this_thread::sleep_for(300ms);  // in which it is likely to have applied that
  } while (restart().first_index <= had);
}

}  // namespace

TEST_CASE("a fourth peer joins by its own options, and one that began the cluster leaves (S52)",
          "[cluster][every_way]") {
  OpenedCluster cluster(4, 3);
  REQUIRE(cluster.node(0).create_queue("orders").value().send("one"));
  REQUIRE(cluster.node(1).add_peer(cluster.address(3)));
  REQUIRE(cluster.open(3));
  REQUIRE(settles(cluster, cluster.leader(), 4));
  CHECK(taken_from(cluster.node(3)) == "one");
  REQUIRE(cluster.node(3).remove_peer(cluster.id_at(3, 0)));
  REQUIRE(settles(cluster, 3, 3));
  cluster.close(0);
  REQUIRE(cluster.node(1).open_queue("orders").value().send("two"));
  CHECK(taken_from(cluster.node(3)) == "two");
  // It comes back with what it has.
  cluster.close(3);
  REQUIRE(cluster.open(3));
  REQUIRE(cluster.node(3).open_queue("orders").value().send("three"));
  CHECK(taken_from(cluster.node(2)) == "three");
}

TEST_CASE("a client of a peer that is removed goes on at another one", "[cluster]") {
  OpenedCluster cluster;
  cluster.admit_client();
  const std::size_t removed = cluster.follower();
  const std::size_t other = (removed + 1) % 3;
  auto client = cluster.connect({removed, other}).value();
  const Queue queue = client.create_queue("orders").value();
  REQUIRE(queue.send("one"));
  REQUIRE(cluster.node(other).remove_peer(cluster.id_at(other, removed)));
  REQUIRE(settles(cluster, other, 2));
  CHECK_NOTHROW(queue.send("two").value());
  CHECK(taken_from(cluster.node(other)) == "one");
  CHECK(cluster.connect({removed, other}).has_value());
  CHECK(client.close());
}

TEST_CASE("a peer that has left says so to clients that know no other one", "[cluster]") {
  OpenedCluster cluster;
  cluster.admit_client();
  const std::size_t removed = cluster.follower();
  auto client = cluster.connect({removed}).value();
  REQUIRE(client.remove_peer(cluster.id_at(removed, removed)));
  CHECK(eventually([&] {
    const auto status = client.cluster_status();
    // It may have gone to the active leader meanwhile.
    return status ? status->is_settled() && status->peers.size() == 2 : status.error() == errc::peer_rejected;
  }));
  CHECK(eventually([&] {
    const auto again = cluster.connect({removed});
    return !again && again.error() == errc::peer_rejected &&
           again.error().detail.contains("is no longer a member of the cluster");
  }));
  CHECK(settles(cluster, (removed + 1) % 3, 2));
}

TEST_CASE("a peer that was not added is rejected with the reason", "[cluster][every_way]") {
  OpenedCluster cluster(2, 1);
  auto options = cluster.options(1);
  options.cluster->forming_timeout = 1s;
  // On a slow machine the timeout can come before the answer.
  const auto is_told = [&] {
    const Error error = cluster.open(1, options).error();
    REQUIRE(error == errc::timeout);
    return error.detail.contains("its address has not been added");
  };
  CHECK(eventually(is_told, wait_limit, 1s));
}

TEST_CASE("a node that was alone is the first peer of a cluster, with all that it holds", "[cluster]") {
  Clustered cluster(3, 1);
  {
    Node alone = Node::open({.data_dir = cluster.directory_of(0)}).value();
    const Queue queue = alone.create_queue("orders").value();
    for (int i = 0; i < 3; ++i) REQUIRE(queue.send(std::to_string(i)));
    REQUIRE(alone.close());
  }
  cluster.open();
  CHECK(taken_from(cluster.node(0)) == "0");
  for (const std::size_t peer : {1U, 2U}) {
    REQUIRE(cluster.node(0).add_peer(cluster.address(peer)));
    REQUIRE(cluster.open(peer));
  }
  REQUIRE(settles(cluster, cluster.leader(), 3));
  CHECK(taken_from(cluster.node(1)) == "1");
  cluster.close(0);
  CHECK(taken_from(cluster.node(2)) == "2");
  CHECK(Node::open({.data_dir = cluster.directory_of(0)}).error() == errc::invalid_argument);
}

TEST_CASE("a node begins no cluster while it has a queue that no other peer would have") {
  Clustered cluster(1);
  const auto open_alone = [&] { return Node::open({.data_dir = cluster.directory_of(0)}).value(); };
  {
    Node alone = open_alone();
    REQUIRE(alone.create_queue("cache", {.durability = Durability::memory}));
    REQUIRE(alone.close());
  }
  const auto refused = cluster.open(0);
  REQUIRE(refused.error() == errc::invalid_argument);
  CHECK(refused.error().detail.contains("\"cache\" does not have durability sync"));
  {
    Node alone = open_alone();  // it is as it was
    REQUIRE(alone.delete_queue("cache"));
    REQUIRE(alone.close());
  }
  CHECK(cluster.open(0));
}

TEST_CASE("a peer that lost its directory is replaced by a new one at the same address (S51)",
          "[cluster][every_way]") {
  OpenedCluster cluster;
  REQUIRE(cluster.node(0).create_queue("orders").value().send("one"));
  const std::uint64_t lost = cluster.id_at(0, 1);
  cluster.close(1);
  std::filesystem::remove_all(cluster.directory_of(1));
  REQUIRE(cluster.node(0).replace_peer(lost, cluster.address(1)));
  auto options = cluster.options(1);
  options.cluster->peers = {cluster.address(0), cluster.address(2)};
  REQUIRE(cluster.open(1, options));
  REQUIRE(settles(cluster, cluster.leader(), 3));
  CHECK(cluster.id_at(cluster.leader(), 1) != lost);
  CHECK(taken_from(cluster.node(1)) == "one");
}

TEST_CASE("a first peer that lost its directory begins no second cluster beside its own (S51)", "[cluster]") {
  OpenedCluster cluster(2, 1);
  REQUIRE(cluster.node(0).add_peer(cluster.address(1)));
  REQUIRE(cluster.open(1));
  REQUIRE(settles(cluster, 1, 2));
  cluster.close(0);
  std::filesystem::remove_all(cluster.directory_of(0));
  const auto back = cluster.open(0);
  REQUIRE(back.error() == errc::peer_rejected);
  CHECK(back.error().detail.contains("refusing to start a new cluster"));
}

TEST_CASE("an initial member that lost its directory is rejected after the bootstrap log is trimmed (S51)",
          "[cluster]") {
  OpenedCluster cluster(4, 3);
  REQUIRE(cluster.node(0).add_peer(cluster.address(3)));
  REQUIRE(cluster.open(3));
  for (std::size_t peer = 0; peer < 4; ++peer) REQUIRE(settles(cluster, peer, 4));
  for (const std::size_t peer : {1U, 2U}) forget_catalogs_log(cluster, peer);
  cluster.close(0);
  std::filesystem::remove_all(cluster.directory_of(0));
  const auto back = cluster.open(0);
  REQUIRE_FALSE(back);
  CHECK(back.error().detail.contains("formed without this directory"));
}

TEST_CASE("learners are promoted to five voters, which go on without a drained leader and another one",
          "[cluster]") {
  OpenedCluster cluster(5, 3);
  REQUIRE(cluster.node(0).create_queue("orders").value().send("one"));
  for (const std::size_t peer : {3U, 4U}) {
    REQUIRE(cluster.node(0).add_peer(cluster.address(peer), {.votes = false}));
    REQUIRE(cluster.open(peer));
    REQUIRE(cluster.node(0).promote_peer(peer_id_of(cluster.directory_of(peer)).value()));
  }
  for (std::size_t peer = 0; peer < 5; ++peer) REQUIRE(settles(cluster, peer, 5));
  cluster.abandon(0);
  const std::size_t drained = cluster.leader();
  // A new leader may have yet to hear from all.
  REQUIRE(eventually(
      [&] { return cluster.node(drained).drain_peer(cluster.id_at(drained, drained)).has_value(); }));
  CHECK(eventually([&] { return cluster.leader() != drained; }));
  cluster.abandon(drained);
  CHECK(taken_from(cluster.node(cluster.leader())) == "one");
}

TEST_CASE("the backup of a peer becomes a cluster of its own only when that is asked for (S58)") {
  OpenedCluster cluster(4, 3);
  const std::size_t leader = cluster.leader();
  REQUIRE(cluster.node(leader).create_queue("orders").value().send("one"));
  for (std::size_t peer = 0; peer < 3; ++peer) cluster.close(peer);
  const std::string copy = cluster.directory().inside("backup");
  REQUIRE(backup(cluster.directory_of(leader), copy));
  std::filesystem::remove_all(cluster.directory_of(leader));
  REQUIRE(restore(copy, cluster.directory_of(leader)));
  const auto as_before = cluster.open(leader);
  REQUIRE_FALSE(as_before);
  CHECK(as_before.error().detail.contains("peerq cluster recover"));
  REQUIRE(recover_from_lost_majority(cluster.directory_of(leader)));
  REQUIRE(cluster.open(leader));
  REQUIRE(cluster.node(leader).add_peer(cluster.address(3)));
  REQUIRE(cluster.open(3));
  REQUIRE(settles(cluster, leader, 2));
  CHECK(taken_from(cluster.node(3)) == "one");
}

TEST_CASE("a peer that follows passes on why a change would cost the majority", "[cluster]") {
  OpenedCluster cluster(2);
  const std::size_t asked = cluster.follower();
  const auto refused = cluster.node(asked).drain_peer(cluster.id_at(asked, asked));
  REQUIRE(refused.error() == errc::no_quorum);
  CHECK(refused.error().detail.contains("2 voters, of which 1"));
}

TEST_CASE("another peer leads when any of them is asked for that", "[cluster]") {
  OpenedCluster cluster;
  const std::size_t next = cluster.follower();
  REQUIRE(cluster.node(next).transfer_leadership(cluster.id_at(next, next)));
  CHECK(cluster.leader() == next);
}

TEST_CASE("one that is left of a cluster goes on alone, and takes others in (S58)", "[cluster]") {
  OpenedCluster cluster(3, 2);
  REQUIRE(cluster.node(0).create_queue("orders").value().send("one"));
  CHECK(recover_from_lost_majority(cluster.directory_of(0)).error() == errc::data_dir_locked);
  cluster.close(1);
  cluster.abandon(0);
  auto done = recover_from_lost_majority(cluster.directory_of(0));
  REQUIRE(eventually([&] {  // a write that was in flight may hold it for a moment
    if (!done && done.error() == errc::data_dir_locked)
      done = recover_from_lost_majority(cluster.directory_of(0));
    return done || done.error() != errc::data_dir_locked;
  }));
  REQUIRE_NOTHROW(done.value());
  CHECK(done->cluster_id.size() == 32);
  CHECK(done->lost_peers == std::vector{cluster.address(1)});
  CHECK_FALSE(done->warning.empty());
  REQUIRE(cluster.open(0));
  CHECK(taken_from(cluster.node(0)) == "one");
  // The old cluster's other peer is not a member.
  auto non_member = cluster.options(1);
  non_member.call_timeout = 1s;
  REQUIRE(cluster.open(1, non_member));
  CHECK(cluster.node(1).open_queue("orders").error() == errc::no_quorum);
  cluster.close(1);
  REQUIRE(cluster.node(0).add_peer(cluster.address(2)));
  auto options = cluster.options(2);
  options.cluster->peers = {cluster.address(0)};
  REQUIRE(cluster.open(2, options));
  CHECK(settles(cluster, 0, 2));
}

}  // namespace peerq::test
