#include "http/dashboard/health.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string>

#include "peerq/detail/cluster_details.hpp"

namespace peerq::http::dashboard {
namespace {

using HealthProblems = std::vector<HealthProblem>;

constexpr std::uint64_t mebibyte = 1'024 * 1'024;
/// Without `max_disk_bytes`, other programs can take less than this at any moment.
constexpr std::uint64_t free_disk_min = 256 * mebibyte;

void add_peer_problems(HealthProblems& out, const PeerStatus& peer, bool with_addresses) {
  std::string name = peer.id != 0 ? fmt::format("peer {}", peer.id) : "a new peer";
  if (with_addresses) name += fmt::format(" ({})", peer.address);
  if (peer.stage == PeerStage::awaited) return out.push_back({false, name + " has not joined yet"});
  if (peer.reachable == false) return out.push_back({true, name + " is unreachable"});
  if (peer.problem != PeerProblem::none)
    out.push_back({true, fmt::format("{} {}", name, explanation_of(peer.problem))});
  else if (peer.stage == PeerStage::damaged)
    out.push_back({true, name + " has a stopped shard; its log says why"});
  for (const std::string& warning : warnings_of(peer)) out.push_back({false, name + " " + warning});
}

void add_shard_problems(HealthProblems& out, const ClusterStatus& cluster) {
  const auto add = [&](bool is_severe, std::string_view what, const auto& applies) {
    const auto count = std::ranges::count_if(cluster.shards, applies);
    if (count == 0) return;
    out.push_back({is_severe, fmt::format("{} of {} shards {} {}", count, cluster.shards.size(),
                                          count == 1 ? "has" : "have", what)});
  };
  add(true, "no leader, so the queues stored there are unavailable",
      [](const ShardSummary& shard) { return shard.leader == 0; });
  add(false, "too few working replicas", [&](const ShardSummary& shard) {
    return shard.leader != 0 && peerq::detail::count_spread_shard(cluster, shard).is_short();
  });
}

bool is_nearly_full(const DiskMetrics& disk) {
  return disk.is_low || disk.send_room_bytes < disk.used_bytes / 9 ||
         disk.free_bytes.value_or(free_disk_min) < free_disk_min;
}

}  // namespace

std::vector<HealthProblem> problems_of(const ClusterStatus& cluster, const DiskMetrics& disk,
                                       const Readiness& readiness, bool with_addresses) {
  HealthProblems out;
  if (!cluster.has_quorum)
    out.push_back({true, "no quorum: requests cannot be committed, and these figures may be out of date"});
  else if (!readiness.ready)
    out.push_back({true, "this server is not ready: " + readiness.reason});
  for (const PeerStatus& peer : cluster.peers) add_peer_problems(out, peer, with_addresses);
  // A failed peer is named above, and needs no second line.
  const std::string warning = redundancy_warning(cluster);
  if (!warning.empty() && std::ranges::none_of(out, &HealthProblem::is_severe))
    out.push_back({false, warning});
  add_shard_problems(out, cluster);
  if (is_nearly_full(disk)) {
    out.push_back({false, fmt::format("this server has room for only {} MiB more of messages",
                                      disk.send_room_bytes / mebibyte)});
  }
  // In a cluster, the peer's own warnings say it.
  if (disk.is_slow && cluster.peers.empty()) out.push_back({false, "this server's disk is slow"});
  std::ranges::stable_partition(out, &HealthProblem::is_severe);
  return out;
}

Json health_of(const NodeAccess& node, const UserIdentity& user) {
  const ClusterStatus cluster = node.as({.administrator = true}).cluster_status().value();
  const DiskMetrics disk = node.metrics({.max_queues = 0, .max_users = 0}).value().disk;
  Json reply;
  HealthProblems problems = problems_of(cluster, disk, node.readiness(), user.administrator);
  reply["server_problems"] = problems.size();  // those of bridges follow them
  reply["bridges"] = Json::array();
  for (const BridgeStatus& bridge : list_bridges(node, user)) {
    reply["bridges"].push_back(view_of(bridge));
    if (bridge.is_healthy()) continue;
    problems.push_back({false, fmt::format("bridge {} of queue {} is not forwarding: {}", bridge.name,
                                           bridge.source, name_of(bridge.state))});
  }
  reply["problems"] = Json::array();
  for (const HealthProblem& problem : problems) {
    Json& item = reply["problems"].emplace_back();
    item["severe"] = problem.is_severe;
    item["text"] = problem.text;
  }
  reply["peers"] = cluster.peers.size();
  reply["reachable_peers"] =
      std::ranges::count_if(cluster.peers, [](const PeerStatus& peer) { return peer.reachable == true; });
  reply["shards"] = cluster.shards.size();
  reply["led_shards"] =
      std::ranges::count_if(cluster.shards, [](const ShardSummary& shard) { return shard.leader != 0; });
  reply["disk_used"] = std::to_string(disk.used_bytes);
  reply["disk_room"] = std::to_string(disk.send_room_bytes);
  return reply;
}

}  // namespace peerq::http::dashboard
