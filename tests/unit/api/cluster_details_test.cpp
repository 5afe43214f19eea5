// The counts of replicas and the names of peers, for given statuses.

#include "peerq/detail/cluster_details.hpp"

#include <catch2/catch_test_macros.hpp>
#include <string>

namespace peerq::test::replica_counts {
namespace {

ClusterStatus three_voters() {
  return {.peers = {{.id = 1, .address = "a", .serves = true, .reachable = true},
                    {.id = 2, .address = "b", .reachable = true},
                    {.id = 3, .address = "c", .reachable = true}}};
}

std::string counts(const peerq::detail::CountedShard& shard) {
  return std::to_string(shard.working) + " of " + std::to_string(shard.wanted);
}

TEST_CASE("cluster details: the main store counts voters and learners that have it and work") {
  using peerq::detail::count_main_store;
  using peerq::detail::share_of_peer;
  ClusterStatus status = three_voters();
  status.peers.push_back({.id = 4, .votes = false, .reachable = true});
  status.peers.push_back({.stage = PeerStage::awaited, .votes = false});
  CHECK(counts(count_main_store(status)) == "4 of 4");
  CHECK(share_of_peer(status, 1).led_shards == 1);
  CHECK(share_of_peer(status, 4).replicas == 1);
  CHECK(share_of_peer(status, 0).replicas == 0);

  status.peers[1].reachable.reset();
  CHECK(count_main_store(status).unknown == 1);
  CHECK_FALSE(count_main_store(status).is_short());

  status.peers[1].reachable = false;
  status.peers[2].problem = PeerProblem::disk_full;
  status.peers[3].stage = PeerStage::catching_up;
  status.has_leader = false;
  CHECK(counts(count_main_store(status)) == "1 of 4");
  CHECK(share_of_peer(status, 4).replicas == 0);
  CHECK(share_of_peer(status, 1).led_shards == 0);
  CHECK(share_of_peer(status, 0).led_shards == 0);
}

TEST_CASE("cluster details: a spread shard counts no replica that is lost, incomplete or unreachable") {
  ClusterStatus status = three_voters();
  status.shards.push_back({.id = 4, .replicas = {{.peer = 1}, {.peer = 2}, {.peer = 3}}});
  auto& replicas = status.shards[0].replicas;
  const auto counted = [&] { return counts(peerq::detail::count_spread_shard(status, status.shards[0])); };
  CHECK(counted() == "3 of 3");
  CHECK(peerq::detail::share_of_peer(status, 3).replicas == 2);

  SECTION("a move") {
    status.peers.push_back({.id = 4, .votes = false, .reachable = true});
    replicas[2].stage = ReplicaStage::leaving;
    replicas.push_back({.peer = 4, .stage = ReplicaStage::joining});
    CHECK(counted() == "3 of 3");
  }
  SECTION("a rebuild on the same peer") {
    replicas[2].is_lost = true;
    replicas.push_back({.peer = 3, .stage = ReplicaStage::joining});
    CHECK(counted() == "2 of 3");
    CHECK(peerq::detail::share_of_peer(status, 3).replicas == 1);
  }
  SECTION("no leader reports that one peer is down and another removed") {
    status.peers[1].reachable = false;
    status.peers.pop_back();
    CHECK(counted() == "1 of 3");
  }
  SECTION("a replica has yet to be added") {
    replicas.pop_back();
    CHECK(counted() == "2 of 3");
  }
}

TEST_CASE("cluster details: a warning names the other peer by its address, if that identifies it") {
  ClusterStatus status = three_voters();
  status.peers[0].cut_off_from = {2};
  const auto warning = [&] { return peerq::detail::labeled_warnings(status, status.peers[0]).at(0); };
  CHECK(warning().starts_with("has no connection with peer b,"));
  status.peers[2].address = "b";
  CHECK(warning().starts_with("has no connection with peer 2,"));
}

}  // namespace
}  // namespace peerq::test::replica_counts
