#include "http/dashboard/cluster_view.hpp"

namespace peerq::http::dashboard {
namespace {

/// Returns the name of an enumerator, given the names in the order of their values.
template <class Enum>
Json label(Enum value, std::initializer_list<const char*> names) {
  const auto index = static_cast<std::size_t>(value);
  return index < names.size() ? names.begin()[index] : "unknown";
}

Json view_of_peer(const PeerStatus& peer) {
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
  const auto warnings = warnings_of(peer);
  const bool only_warns = peer.problem == PeerProblem::none && !warnings.empty();
  view["problem"] = only_warns ? std::string_view(warnings.front()) : explanation_of(peer.problem);
  return view;
}

Json view_of_shard(const ShardSummary& shard) {
  Json view;
  view["id"] = shard.id;
  view["leader"] = scalar(shard.leader);
  view["queues"] = scalar(shard.queues);
  view["bytes"] = scalar(shard.bytes);
  view["operations_per_second"] = scalar(shard.operations_per_second);
  view["idle"] = shard.is_idle;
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

Json view_of_cluster(const ClusterStatus& status) {
  Json view;
  view["term"] = scalar(status.term);
  view["has_leader"] = status.has_leader;
  view["has_quorum"] = status.has_quorum;
  view["peers"] = Json::array();
  for (const PeerStatus& peer : status.peers) view["peers"].push_back(view_of_peer(peer));
  view["shards"] = Json::array();
  for (const ShardSummary& shard : status.shards)
    view["shards"].emplace_back(view_of_shard(shard))["lacks_replicas"] = status.lacks_replicas(shard);
  return view;
}

}  // namespace

Json cluster_view(const QueueService& service) {
  Json reply = view_of_cluster(service.cluster_status().value());
  if (const auto disk = service.statistics())
    reply["disk_bytes"] = std::to_string(disk->log_bytes + disk->state_bytes);
  return reply;
}

}  // namespace peerq::http::dashboard
