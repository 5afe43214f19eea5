#include "http/dashboard/cluster_view.hpp"

#include "peerq/detail/cluster_details.hpp"

namespace peerq::http::dashboard {
namespace {

/// Null if it is unknown.
Json view_of_disk(const peerq::detail::ClusterDetails& cluster, const PeerStatus& peer) {
  const auto found = cluster.disks.find(peer.id);
  Json view;
  if (found == cluster.disks.end()) return view;
  const peerq::detail::DiskUsage& disk = found->second;
  view["used"] = view_of(disk.used_bytes);
  view["free"] = view_of(disk.free_bytes);
  view["limit"] = disk.limit_bytes != 0 ? view_of(disk.limit_bytes) : Json();
  return view;
}

Json view_of_peer(const peerq::detail::ClusterDetails& cluster, const PeerStatus& peer) {
  Json view = view_of(peer);
  const auto warnings = peerq::detail::labeled_warnings(cluster.status, peer);
  if (peer.problem == PeerProblem::none && !warnings.empty()) view["problem"] = warnings.front();
  view["label"] = peerq::detail::peer_label(cluster.status, peer.id);
  const auto share = peerq::detail::share_of_peer(cluster.status, peer.id);
  view["replicas"] = share.replicas;
  view["led_shards"] = share.led_shards;
  view["disk"] = view_of_disk(cluster, peer);
  view["disk_full"] = peer.problem == PeerProblem::disk_full;
  return view;
}

Json view_of_shard(const peerq::detail::CountedShard& counted) {
  Json view = view_of(counted.shard);
  view["working"] = counted.working;
  view["unknown"] = counted.unknown;
  view["wanted"] = counted.wanted;
  view["is_short"] = counted.is_short();
  return view;
}

Json view_of_cluster(const peerq::detail::ClusterDetails& cluster) {
  const ClusterStatus& status = cluster.status;
  Json view;
  view["term"] = view_of(status.term);
  view["has_leader"] = status.has_leader;
  view["has_quorum"] = status.has_quorum;
  view["tolerated_failures"] = status.tolerated_failures;
  view["peers"] = Json::array();
  for (const PeerStatus& peer : status.peers) view["peers"].push_back(view_of_peer(cluster, peer));
  view["shards"] = Json::array();
  for (const ShardSummary& shard : status.shards)
    view["shards"].push_back(view_of_shard(peerq::detail::count_spread_shard(status, shard)));
  if (!status.peers.empty()) view["main_store"] = view_of_shard(peerq::detail::count_main_store(status));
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
