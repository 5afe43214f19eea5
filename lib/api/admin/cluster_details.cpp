#include "peerq/detail/cluster_details.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "node/cluster/peer_problems.hpp"

namespace peerq::detail {

namespace {

bool is_complete_replica(const ReplicaSummary& replica) {
  return !replica.is_lost && replica.stage != ReplicaStage::joining &&
         replica.problem != PeerProblem::old_copy && replica.problem != PeerProblem::receiving_snapshot;
}

CountedShard count_listed_replicas(ShardSummary shard) {
  CountedShard out{.shard = std::move(shard)};
  for (const ReplicaSummary& replica : out.shard.replicas) {
    if (replica.stage != ReplicaStage::leaving) ++out.wanted;
    if (!is_complete_replica(replica) || replica.problem != PeerProblem::none) continue;
    if (!replica.reachable) ++out.unknown;
    if (replica.reachable == true) ++out.working;
  }
  return out;
}

ReplicaSummary main_replica_of(const PeerStatus& peer) {
  ReplicaSummary replica{
      .peer = peer.id, .lag_bytes = peer.lag_bytes, .reachable = peer.reachable, .problem = peer.problem};
  if (peer.stage == PeerStage::joining || peer.stage == PeerStage::catching_up)
    replica.stage = ReplicaStage::joining;
  if (peer.stage == PeerStage::leaving) replica.stage = ReplicaStage::leaving;
  if (peer.stage == PeerStage::damaged && peer.problem == PeerProblem::none)
    replica.problem = PeerProblem::shard_stopped;
  return replica;
}

}  // namespace

CountedShard count_spread_shard(const ClusterStatus& status, const ShardSummary& shard) {
  if (status.peers.empty()) return count_listed_replicas(shard);
  ShardSummary completed = shard;
  for (ReplicaSummary& replica : completed.replicas) {
    if (replica.reachable) continue;
    const auto peer = std::ranges::find(status.peers, replica.peer, &PeerStatus::id);
    replica.reachable = peer != status.peers.end() ? peer->reachable : false;
  }
  CountedShard out = count_listed_replicas(std::move(completed));
  const auto voters = std::ranges::count_if(
      status.peers, [](const PeerStatus& peer) { return peer.votes && peer.stage == PeerStage::member; });
  const std::size_t possible = std::max(out.wanted, static_cast<std::size_t>(voters));
  out.wanted = std::min<std::size_t>(possible, status.shard_options.replicas);
  return out;
}

CountedShard count_main_store(const ClusterStatus& status) {
  ShardSummary shard;
  for (const PeerStatus& peer : status.peers) {
    if (peer.serves && status.has_leader) shard.leader = peer.id;
    if (peer.stage != PeerStage::awaited) shard.replicas.push_back(main_replica_of(peer));
  }
  return count_listed_replicas(std::move(shard));
}

PeerShare share_of_peer(const ClusterStatus& status, std::uint64_t peer) {
  PeerShare share;
  // An awaited peer has the id 0, which also stands for no leader.
  if (peer == 0) return share;
  const auto add = [&](const ShardSummary& shard) {
    if (shard.leader == peer) ++share.led_shards;
    for (const ReplicaSummary& replica : shard.replicas) {
      if (replica.peer == peer && is_complete_replica(replica)) ++share.replicas;
    }
  };
  add(count_main_store(status).shard);
  for (const ShardSummary& shard : status.shards) add(shard);
  return share;
}

std::string peer_label(const ClusterStatus& status, std::uint64_t peer) {
  const auto found = std::ranges::find(status.peers, peer, &PeerStatus::id);
  const bool is_unique = found != status.peers.end() &&
                         std::ranges::count(status.peers, found->address, &PeerStatus::address) == 1;
  return is_unique ? found->address : std::to_string(peer);
}

std::vector<std::string> labeled_warnings(const ClusterStatus& status, const PeerStatus& peer) {
  std::vector<std::string> warnings;
  if (peer.is_disk_low) warnings.emplace_back(node::low_disk_text);
  if (peer.is_disk_slow) warnings.emplace_back(node::slow_disk_text);
  for (const std::uint64_t other : peer.cut_off_from) {
    warnings.push_back(
        fmt::format("has no connection with peer {}, although both run; check the network between them",
                    peer_label(status, other)));
  }
  return warnings;
}

}  // namespace peerq::detail
