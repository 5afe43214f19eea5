// Spreads a queue over a cluster of three peers, adds a fourth, and shows the shards once it has a replica.
// The peers share one process here; see cluster.cpp for separate ones.

#include <fmt/format.h>

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <future>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "peerq/peerq.hpp"

namespace {

using namespace std::chrono_literals;

std::string address_of(const std::string& name) {
  return "shm://" + std::filesystem::absolute(name).string() + ".socket";
}

peerq::Node open_peer(const std::string& name) {
  const peerq::ClusterOptions cluster{.address = address_of(name),
                                      .peers = {address_of("a"), address_of("b"), address_of("c")}};
  return peerq::Node::open({.data_dir = name + ".peerq", .cluster = cluster}).value();
}

std::size_t peers_with_replicas(const peerq::ClusterStatus& status) {
  std::set<std::uint64_t> peers;
  for (const auto& shard : status.shards) {
    for (const auto& replica : shard.replicas) {
      if (replica.stage == peerq::ReplicaStage::member) peers.insert(replica.peer);
    }
  }
  return peers.size();
}

void print_shards(const peerq::ClusterStatus& status) {
  for (const auto& shard : status.shards) {
    fmt::print("shard {} is on the peers", shard.id);
    for (const auto& replica : shard.replicas) fmt::print(" {}", replica.peer);
    fmt::print("{}\n", shard.is_moving() ? " (moving)" : "");
  }
}

}  // namespace

int main() try {
  // The first start of a peer waits for the others, so they start concurrently.
  std::vector<std::future<peerq::Node>> starting;
  for (const char* name : {"a", "b", "c"})
    starting.push_back(std::async(std::launch::async, open_peer, name));
  std::vector<peerq::Node> peers;
  peers.reserve(starting.size());
  for (auto& peer : starting) peers.push_back(peer.get());
  peerq::Node& node = peers.front();

  auto events =
      node.declare_queue("events", {.partitions = 4, .placement = peerq::QueuePlacement::spread}).value();

  // A learner that holds shards adds capacity, and the catalog does not wait for its vote.
  node.add_peer(address_of("d"), {.votes = false, .holds_shards = true}).value();
  const peerq::Node added = open_peer("d");
  // The group selects the partition, and so the shard.
  for (int i = 0; i < 20; ++i) events.send("clicked", {.group_id = fmt::format("user-{}", i)}).value();

  while (peers_with_replicas(node.cluster_status().value()) < 4) std::this_thread::sleep_for(100ms);
  const peerq::ClusterStatus status = node.cluster_status().value();
  print_shards(status);
  fmt::print("{} shards on {} peers\n", status.shards.size(), peers_with_replicas(status));
} catch (const std::exception& error) {
  fmt::print(stderr, "spread: {}\n", error.what());
  return 1;
}
