#include "harness/sim/deployment/deployment_checks.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "api/node_state.hpp"

namespace peerq::test {

namespace {

/// The number of voters, and of each shard's replicas.
constexpr std::size_t deployment_copies = 3;

bool is_spread_over(std::size_t zone_count, const std::vector<std::string>& zones) {
  return zones.size() == deployment_copies && std::set(zones.begin(), zones.end()).size() == zone_count;
}

std::string placement_obstacle(const ClusterStatus& status, std::size_t zone_count) {
  std::vector<std::string> zones;
  for (const PeerStatus& peer : status.peers) {
    if (peer.votes) zones.push_back(peer.zone);
  }
  if (!is_spread_over(zone_count, zones)) return fmt::format("the voters are in {}", fmt::join(zones, ", "));
  for (const ShardSummary& shard : status.shards) {
    zones.clear();
    for (const ReplicaSummary& replica : shard.replicas) {
      const auto peer = std::ranges::find(status.peers, replica.peer, &PeerStatus::id);
      if (peer == status.peers.end() || replica.is_lost || replica.reachable != true ||
          replica.problem != PeerProblem::none)
        return fmt::format("shard {} has no sound replica on peer {}", shard.id, replica.peer);
      zones.push_back(peer->zone);
    }
    if (!is_spread_over(zone_count, zones))
      return fmt::format("the replicas of shard {} are in {}", shard.id, fmt::join(zones, ", "));
  }
  return {};
}

}  // namespace

/// A cluster has ended once no directory has it, as when its creator is wiped before it tells anyone.
void DeploymentChecks::check_one_cluster() {
  std::optional<ClusterId> cluster;
  for (std::size_t i = 0; i < instances_.size(); ++i) {
    const auto& identity = instances_.identity(i);
    if (!identity) continue;
    if (cluster.value_or(identity->cluster) != identity->cluster)
      return violations_.push_back(fmt::format("instance {} is in a second cluster", i));
    cluster = identity->cluster;
  }
  if (std::exchange(cluster_, cluster) != cluster) term_ = 0;
}

void DeploymentChecks::check_invariants(const InstanceSet& leavers) {
  check_one_cluster();
  const auto status = leader_status();
  for (std::size_t i = 0; status && i < instances_.size(); ++i) {
    if (!instances_.identity(i) || leavers.contains(i)) continue;
    const std::uint64_t id = instances_.identity(i)->peer.value;
    const auto peer = std::ranges::find(status->peers, id, &PeerStatus::id);
    if (peer != status->peers.end() && peer->stage != PeerStage::leaving) {
      admitted_.insert(id);
    } else if (admitted_.contains(id)) {
      violations_.push_back(fmt::format("instance {} is removed, although it has not asked to leave", i));
    }
  }
}

std::optional<ClusterStatus> DeploymentChecks::leader_status() {
  const auto is_leader = [](const PeerStatus& peer) { return peer.is_this && peer.serves; };
  for (std::size_t i = 0; i < instances_.size(); ++i) {
    Node* const node = instances_.node(i);
    if (node == nullptr) continue;
    // A status asks every shard, so it is spared for followers.
    const auto& core = detail::Access::state(*node)->core();
    if (core.leader() || !core.reaches_leader()) continue;
    auto status = node->cluster_status();
    if (!status || status->term < term_ || std::ranges::none_of(status->peers, is_leader)) continue;
    term_ = status->term;
    return std::move(*status);
  }
  return std::nullopt;
}

std::set<std::string> DeploymentChecks::zones_of(const InstanceSet& members) const {
  std::set<std::string> zones;
  for (const std::size_t member : members) zones.insert(instances_.options(member).zone);
  return zones;
}

std::string DeploymentChecks::obstacle_to_rest(const InstanceSet& members) {
  for (const std::size_t member : members) {
    if (instances_.node(member) == nullptr || !instances_.is_ready(member))
      return fmt::format("instance {} is not ready", member);
  }
  const auto status = leader_status();
  if (!status) return "there is no leader";
  for (const std::size_t member : members) {
    const auto peer =
        std::ranges::find(status->peers, instances_.identity(member)->peer.value, &PeerStatus::id);
    if (peer == status->peers.end() || peer->stage != PeerStage::member)
      return fmt::format("instance {} is not a full member", member);
    if (peer->zone != instances_.options(member).zone)
      return fmt::format("the zone of instance {} is not recorded", member);
  }
  if (status->peers.size() != members.size()) return "a former member is still listed";
  if (!status->is_settled()) return "a replica is moving or missing";
  return placement_obstacle(*status, zones_of(members).size());
}

}  // namespace peerq::test
