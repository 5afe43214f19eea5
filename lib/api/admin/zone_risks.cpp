// What the loss of a zone would stop, according to a cluster's status.

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "peerq/cluster_status.hpp"

namespace peerq {
namespace {

/// Counts the votes of one Raft group, now and without the peers of one zone.
struct ZoneVotes {
  void add(bool is_available, bool is_in_zone) {
    ++total;
    if (is_available) ++available;
    if (is_available && !is_in_zone) ++elsewhere;
  }
  bool depends_on_zone() const { return 2 * available > total && 2 * elsewhere <= total; }

  std::size_t total = 0;
  std::size_t available = 0;
  std::size_t elsewhere = 0;
};

bool shard_depends_on(const std::string& zone, const ShardSummary& shard, const ClusterStatus& status) {
  ZoneVotes votes;
  for (const ReplicaSummary& replica : shard.replicas) {
    if (replica.stage == ReplicaStage::joining) continue;
    const auto peer = std::ranges::find(status.peers, replica.peer, &PeerStatus::id);
    const bool is_up =
        peer != status.peers.end() && replica.reachable.value_or(peer->reachable.value_or(true));
    votes.add(is_up && !replica.is_lost, is_up && peer->zone == zone);
  }
  return votes.depends_on_zone();
}

}  // namespace

std::vector<ZoneRisk> zone_risks(const ClusterStatus& status) {
  std::set<std::string> zones;
  for (const PeerStatus& peer : status.peers) {
    if (!peer.zone.empty()) zones.insert(peer.zone);
  }
  std::vector<ZoneRisk> risks;
  for (const std::string& zone : zones) {
    ZoneVotes votes;
    for (const PeerStatus& peer : status.peers) {
      if (peer.votes)
        votes.add(peer.reachable.value_or(true) && peer.stage != PeerStage::damaged, peer.zone == zone);
    }
    ZoneRisk risk{.zone = zone, .stops_cluster = votes.depends_on_zone()};
    for (const ShardSummary& shard : status.shards) {
      if (shard_depends_on(zone, shard, status)) risk.shards.push_back(shard.id);
    }
    if (risk.stops_cluster || !risk.shards.empty()) risks.push_back(std::move(risk));
  }
  return risks;
}

}  // namespace peerq
