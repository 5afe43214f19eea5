#include "tools/peerq/commands/shard_status.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>

#include "peerq/detail/enum_words.hpp"
#include "tools/peerq/commands/cluster_status.hpp"
#include "tools/peerq/commands/spread.hpp"

namespace peerq::tool {

namespace {

/// Rounded to the largest unit of which there are at least ten.
std::string rounded_size(std::uint64_t bytes) {
  constexpr std::array units{"B", "KiB", "MiB", "GiB", "TiB"};
  std::size_t unit = 0;
  for (; unit + 1 < units.size() && bytes >= std::uint64_t{10} * 1'024; ++unit) bytes = (bytes + 512) / 1'024;
  return fmt::format("{} {}", bytes, units.at(unit));
}

std::string replica_health(const ReplicaSummary& replica) {
  return replica.is_lost ? "lost" : health_text(replica.reachable, replica.problem);
}

using detail::peer_label;

/// The replica's peer, and in parentheses whatever is unusual.
std::string replica_text(const ClusterStatus& status, const ReplicaSummary& replica) {
  std::vector<std::string> notes;
  if (replica.stage != ReplicaStage::member) notes.emplace_back(detail::enum_word(replica.stage));
  if (std::string health = replica_health(replica); health != "ok" && health != "unknown")
    notes.push_back(std::move(health));
  if (replica.lag_bytes.value_or(0) != 0) notes.push_back(rounded_size(*replica.lag_bytes) + " behind");
  if (notes.empty()) return peer_label(status, replica.peer);
  return fmt::format("{} ({})", peer_label(status, replica.peer), fmt::join(notes, ", "));
}

/// Empty if the shard is not moving.
std::string move_text(const ShardSummary& shard) {
  std::vector<std::uint64_t> from;
  std::vector<std::uint64_t> to;
  std::uint64_t bytes_left = 0;
  for (const ReplicaSummary& replica : shard.replicas) {
    if (replica.stage == ReplicaStage::leaving) from.push_back(replica.peer);
    if (replica.stage != ReplicaStage::joining) continue;
    to.push_back(replica.peer);
    bytes_left += replica.lag_bytes.value_or(0);
  }
  const auto peers = [](const std::vector<std::uint64_t>& ids) {
    return fmt::format("peer {}", fmt::join(ids, " and peer "));
  };
  if (to.empty()) return from.empty() ? "" : "leaving " + peers(from);
  const std::string left = bytes_left == 0 ? "" : fmt::format(", {} left", rounded_size(bytes_left));
  if (from.empty()) return fmt::format("being copied to {}{}", peers(to), left);
  if (from == to) return fmt::format("being rebuilt on {}{}", peers(to), left);
  return fmt::format("moving from {} to {}{}", peers(from), peers(to), left);
}

Json shard_text_row(const ClusterStatus& status, const ShardSummary& shard) {
  std::vector<std::string> replicas(shard.replicas.size());
  std::ranges::transform(shard.replicas, replicas.begin(),
                         [&status](const ReplicaSummary& replica) { return replica_text(status, replica); });
  const auto if_led = [&shard](const Json& value) { return shard.leader != 0 ? value : Json("-"); };
  const char* const activity = shard.is_idle ? "idle" : "active";
  return {{"shard", shard.id},
          {"leader", if_led(peer_label(status, shard.leader))},
          {"state", shard.leader != 0 ? activity : "no leader"},
          {"queues", shard.queues},
          {"size", if_led(rounded_size(shard.bytes))},
          {"operations/s", if_led(shard.operations_per_second)},
          {"replicas", fmt::format("{}", fmt::join(replicas, ", "))}};
}

Json shard_json(const ShardSummary& shard) {
  Json replicas = Json::array();
  for (const ReplicaSummary& replica : shard.replicas) {
    replicas.push_back({{"replica", replica.id},
                        {"peer", replica.peer},
                        {"state", detail::enum_word(replica.stage)},
                        {"lag_bytes", or_null(replica.lag_bytes)},
                        {"health", replica_health(replica)}});
  }
  const auto if_led = [&shard](const Json& value) { return shard.leader != 0 ? value : Json(); };
  return {{"shard", shard.id},
          {"leader", if_led(shard.leader)},
          {"queues", shard.queues},
          {"bytes", if_led(shard.bytes)},
          {"operations_per_second", if_led(shard.operations_per_second)},
          {"idle", shard.is_idle},
          {"move", shard.is_moving() ? Json(move_text(shard)) : Json()},
          {"replicas", replicas}};
}

/// The main store comes first. Each has the name by which it is printed.
std::vector<std::pair<std::string, detail::CountedShard>> counted_shards(const ClusterStatus& status) {
  std::vector<std::pair<std::string, detail::CountedShard>> shards;
  shards.emplace_back("main", detail::count_main_store(status));
  for (const ShardSummary& shard : status.shards)
    shards.emplace_back(std::to_string(shard.id), detail::count_spread_shard(status, shard));
  return shards;
}

Json storage_text_row(const detail::ClusterDetails& cluster, const PeerStatus& peer) {
  const detail::PeerShare share = detail::share_of_peer(cluster.status, peer.id);
  Json row{{"address", peer.address},        {"stored_replicas", share.replicas},
           {"led_shards", share.led_shards}, {"disk_used", "unknown"},
           {"disk_free", "unknown"},         {"disk_limit", "unknown"}};
  const auto found = cluster.disks.find(peer.id);
  if (found == cluster.disks.end()) return row;
  const detail::DiskUsage& disk = found->second;
  row["disk_used"] =
      rounded_size(disk.used_bytes) + (peer.problem == PeerProblem::disk_full ? " (full)" : "");
  row["disk_free"] = rounded_size(disk.free_bytes);
  row["disk_limit"] = disk.limit_bytes != 0 ? rounded_size(disk.limit_bytes) : "none";
  return row;
}

}  // namespace

std::vector<std::uint32_t> leaderless_shards(const ClusterStatus& status) {
  std::vector<std::uint32_t> ids;
  for (const ShardSummary& shard : status.shards) {
    if (shard.leader == 0) ids.push_back(shard.id);
  }
  return ids;
}

std::string leaderless_text(const ClusterStatus& status) {
  const auto ids = leaderless_shards(status);
  if (ids.empty()) return "";
  const char* const advice =
      status.peers.empty() ? "" : " (if the peers are lost for good, see peerq cluster recover-shard)";
  if (ids.size() == 1) return fmt::format("shard {} has no leader{}", ids.front(), advice);
  return fmt::format("shards {} have no leader{}", fmt::join(ids, ", "), advice);
}

std::vector<std::string> shard_moves(const ClusterStatus& status) {
  std::vector<std::string> moves;
  for (const ShardSummary& shard : status.shards) {
    if (shard.is_moving()) moves.push_back(fmt::format("shard {} is {}", shard.id, move_text(shard)));
  }
  return moves;
}

Json shard_counts_of(const ClusterStatus& status, std::uint64_t peer) {
  std::ptrdiff_t replicas = 0;
  for (const ShardSummary& shard : status.shards)
    replicas += std::ranges::count(shard.replicas, peer, &ReplicaSummary::peer);
  // An awaited peer has the id 0, which also stands for no leader.
  const auto leaders = peer == 0 ? 0 : std::ranges::count(status.shards, peer, &ShardSummary::leader);
  return {{"replicas", replicas}, {"leaders", leaders}};
}

Json settings_of(const ShardOptions& options) {
  return {{"spread_by_default", options.spread_by_default},
          {"replicas", options.replicas},
          {"replicas_per_peer", options.replicas_per_peer}};
}

Json shards_json(const ClusterStatus& status) {
  Json shards = Json::array();
  for (const ShardSummary& shard : status.shards) shards.push_back(shard_json(shard));
  Json out{{"shard_options", settings_of(status.shard_options)}, {"shards", shards}};
  for (const SpreadStatus& queue : status.spreading) out["spreading"].push_back(spreading_json(queue));
  return out;
}

void print_shards(const Common& common, const ClusterStatus& status) {
  if (common.json || status.shards.empty()) return;
  std::vector<Json> rows(status.shards.size());
  std::ranges::transform(status.shards, rows.begin(),
                         [&status](const ShardSummary& shard) { return shard_text_row(status, shard); });
  say(common, "");
  print(common, rows);
  say(common, "");
  auto moves = shard_moves(status);
  for (const SpreadStatus& queue : status.spreading) moves.push_back(spreading_text(queue));
  if (!moves.empty()) say(common, fmt::format("{}\n", fmt::join(moves, "\n")));
  print(common, settings_of(status.shard_options));
}

Json storage_json(const detail::ClusterDetails& cluster, const PeerStatus& peer) {
  const detail::PeerShare share = detail::share_of_peer(cluster.status, peer.id);
  Json out{{"stored_replicas", share.replicas}, {"led_shards", share.led_shards}, {"disk", nullptr}};
  if (const auto found = cluster.disks.find(peer.id); found != cluster.disks.end()) {
    const detail::DiskUsage& disk = found->second;
    out["disk"] = {{"used_bytes", disk.used_bytes},
                   {"free_bytes", disk.free_bytes},
                   {"limit_bytes", disk.limit_bytes != 0 ? Json(disk.limit_bytes) : Json()}};
  }
  for (const auto& [name, shard] : counted_shards(cluster.status))
    out["replica_counts"][name] = {
        {"working", shard.working}, {"unknown", shard.unknown}, {"wanted", shard.wanted}};
  return out;
}

void print_storage(const Common& common, const detail::ClusterDetails& cluster) {
  const std::vector<PeerStatus>& peers = cluster.status.peers;
  if (common.json || peers.empty()) return;
  std::vector<Json> rows(peers.size());
  std::ranges::transform(peers, rows.begin(),
                         [&cluster](const PeerStatus& peer) { return storage_text_row(cluster, peer); });
  say(common, "");
  print(common, rows);
  std::string notes;
  for (const auto& [name, shard] : counted_shards(cluster.status)) {
    if (!shard.is_short()) continue;
    const std::string subject = name == "main" ? "the main store" : "shard " + name;
    notes += fmt::format("\n{} has {} of {} replicas working", subject, shard.working, shard.wanted);
    if (shard.unknown != 0) notes += fmt::format(", and {} unknown", shard.unknown);
  }
  if (!notes.empty()) say(common, notes);
}

}  // namespace peerq::tool
