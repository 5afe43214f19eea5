#pragma once
// A simulated cluster with a queue on all its spread shards, some of which can lose their majority.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "sim/scenario.hpp"

namespace peerq::test {

/// Every peer votes and has three replicas. Part `i` of the queue "wide" is on the `i`th shard, and peer 0
/// leads the root.
struct OutageCluster : SimRig {
  explicit OutageCluster(std::size_t peers = 5, const testkit::SimDiskOptions& disk_options = {})
      : SimRig({.peers = peers, .disk = disk_options, .full_stack = true, .spread = true}), parts(peers) {
    run_for(2s);
    make_leader(0);
    REQUIRE(leading().configure_shards({.replicas_per_peer = 3}));
    const Queue wide = create("wide", wide_options());
    for (const Message& message : one_per_group(40)) {
      const MessageId id = wide.send(message.body, message.options).value().id;
      groups.emplace(engine::part_of(id.incarnation), message.options.group_id);
    }
    REQUIRE(groups.size() == parts);
    REQUIRE(wide.purge());
    run_for(2s);
    REQUIRE(leader() == 0);
  }

  QueueOptions wide_options() const { return spread_over(static_cast<std::uint32_t>(parts)); }

  /// Chooses two followers of the root that are the majority of a shard. With `has_leader`, one of them leads
  /// it; otherwise its leader survives.
  void choose_victims(bool has_leader = true) {
    const std::vector<ShardSummary> shards = status().shards;
    for (const ShardSummary& shard : shards) {
      victims.clear();
      if (has_leader) victims.push_back(shard.leader - 1);
      for (const ReplicaSummary& replica : shard.replicas) {
        if (replica.peer != shard.leader && replica.peer != 1 && victims.size() < 2)
          victims.push_back(replica.peer - 1);
      }
      if (victims.size() == 2 && !is_victim(0)) break;
    }
    REQUIRE((victims.size() == 2 && !is_victim(0)));
    for (std::size_t part = 0; part < parts; ++part) {
      const auto is_lost = [this](const ReplicaSummary& replica) { return is_victim(replica.peer - 1); };
      const bool dies = std::ranges::count_if(shards.at(part).replicas, is_lost) == 2;
      (dies ? dead_group : healthy_group) = groups.at(part);
      if (dies) dead_shards.push_back(shards[part].id);
    }
    REQUIRE(dead_shards.size() < parts);
  }
  bool is_victim(std::size_t peer) const { return std::ranges::contains(victims, peer); }
  std::vector<std::size_t> survivors() const {
    std::vector<std::size_t> peers;
    for (std::size_t peer = 0; peer < size(); ++peer) {
      if (!is_victim(peer)) peers.push_back(peer);
    }
    return peers;
  }
  void kill_victims() {
    for (const std::size_t peer : victims) kill(peer);
  }
  /// Unlike a kill, this ends no connection.
  void unplug_victims() {
    for (const std::size_t peer : victims) isolate(peer);
  }
  void revive_victims() {
    heal();
    start_all();
  }
  bool names_dead_shard(const Error& error) const {
    return std::ranges::any_of(dead_shards, [&error](std::uint32_t shard) {
      return error.detail.contains("shard " + std::to_string(shard) + " has no reachable majority");
    });
  }

  const std::size_t parts;
  /// A group id for each part of "wide".
  std::map<std::size_t, std::string> groups;
  bool has_full_peer = false;
  std::vector<std::size_t> victims;
  std::vector<std::uint32_t> dead_shards;
  /// Of "wide": a group on a shard that survives the victims, and one on a shard that does not.
  std::string healthy_group = "0";
  std::string dead_group = "1";
};

}  // namespace peerq::test
