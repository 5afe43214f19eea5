#include "http/dashboard/cluster_view.hpp"

#include "peerq/detail/cluster_details.hpp"

namespace peerq::http::dashboard {
namespace {

/// Returns the name of an enumerator, given the names in the order of their values.
template <class Enum>
Json label(Enum value, std::initializer_list<const char*> names) {
  const auto index = static_cast<std::size_t>(value);
  return index < names.size() ? names.begin()[index] : "unknown";
}

/// Null if it is unknown.
Json view_of_disk(const peerq::detail::ClusterDetails& cluster, const PeerStatus& peer) {
  const auto found = cluster.disks.find(peer.id);
  Json view;
  if (found == cluster.disks.end()) return view;
  const peerq::detail::DiskUsage& disk = found->second;
  view["used"] = scalar(disk.used_bytes);
  view["free"] = scalar(disk.free_bytes);
  view["limit"] = disk.limit_bytes != 0 ? scalar(disk.limit_bytes) : Json();
  return view;
}

Json view_of_peer(const peerq::detail::ClusterDetails& cluster, const PeerStatus& peer) {
  Json view;
  view["id"] = scalar(peer.id);
  view["address"] = peer.address;
  view["stage"] = label(peer.stage, {"member", "awaited", "joining", "catching_up", "leaving", "damaged"});
  view["votes"] = peer.votes;
  view["is_this"] = peer.is_this;
  view["leads"] = peer.serves;
  view["drained"] = peer.drained;
  view["lag"] = scalar(peer.lag);
  view["silent_for"] = scalar(peer.silent_for);
  view["reachable"] = scalar(peer.reachable);
  const auto warnings = peerq::detail::labeled_warnings(cluster.status, peer);
  const bool only_warns = peer.problem == PeerProblem::none && !warnings.empty();
  view["problem"] = only_warns ? std::string_view(warnings.front()) : explanation_of(peer.problem);
  view["label"] = peerq::detail::peer_label(cluster.status, peer.id);
  const auto share = peerq::detail::share_of_peer(cluster.status, peer.id);
  view["replicas"] = share.replicas;
  view["led_shards"] = share.led_shards;
  view["disk"] = view_of_disk(cluster, peer);
  view["disk_full"] = peer.problem == PeerProblem::disk_full;
  return view;
}

Json view_of_replicas(const peerq::detail::CountedShard& counted) {
  const ShardSummary& shard = counted.shard;
  Json view;
  view["leader"] = scalar(shard.leader);
  view["working"] = counted.working;
  view["unknown"] = counted.unknown;
  view["wanted"] = counted.wanted;
  view["is_short"] = counted.is_short();
  view["replicas"] = Json::array();
  for (const ReplicaSummary& replica : shard.replicas) {
    Json& item = view["replicas"].emplace_back();
    item["peer"] = scalar(replica.peer);
    item["stage"] = label(replica.stage, {"member", "joining", "leaving"});
    item["lost"] = replica.is_lost;
    item["lag_bytes"] = scalar(replica.lag_bytes);
    item["reachable"] = scalar(replica.reachable);
    item["problem"] = explanation_of(replica.problem);
  }
  return view;
}

Json view_of_shard(const ClusterStatus& status, const ShardSummary& shard) {
  Json view = view_of_replicas(peerq::detail::count_spread_shard(status, shard));
  view["id"] = shard.id;
  view["queues"] = scalar(shard.queues);
  view["bytes"] = scalar(shard.bytes);
  view["operations_per_second"] = scalar(shard.operations_per_second);
  view["idle"] = shard.is_idle;
  view["lacks_replicas"] = status.lacks_replicas(shard);
  return view;
}

Json view_of_cluster(const peerq::detail::ClusterDetails& cluster) {
  const ClusterStatus& status = cluster.status;
  Json view;
  view["term"] = scalar(status.term);
  view["has_leader"] = status.has_leader;
  view["has_quorum"] = status.has_quorum;
  view["peers"] = Json::array();
  for (const PeerStatus& peer : status.peers) view["peers"].push_back(view_of_peer(cluster, peer));
  view["shards"] = Json::array();
  for (const ShardSummary& shard : status.shards) view["shards"].push_back(view_of_shard(status, shard));
  if (!status.peers.empty()) view["main_store"] = view_of_replicas(peerq::detail::count_main_store(status));
  return view;
}

}  // namespace

Json cluster_view(QueueService& service) {
  Json reply = view_of_cluster(peerq::detail::cluster_details(service).value());
  if (const auto disk = service.statistics())
    reply["disk_bytes"] = std::to_string(disk->log_bytes + disk->state_bytes);
  return reply;
}

}  // namespace peerq::http::dashboard
