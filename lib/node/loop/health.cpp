#include "node/loop/health.hpp"

#include <algorithm>
#include <chrono>

#include "node/loop/local_node.hpp"
#include "node/loop/shared_parts.hpp"
#include "node/shard/node_view.hpp"

namespace peerq::node {
namespace {

constexpr auto healthy_commit_max = std::chrono::seconds(10);
/// `has_caught_up` ignores a spread shard that has had no leader for this long.
constexpr auto readiness_patience = std::chrono::seconds(10);

}  // namespace

PeerId live_leader(const ShardStatus& status, PeerId self, SteadyTime now, Milliseconds election_timeout) {
  const Role& role = status.role;
  if (role.is_raft_leader) return self;
  if (role.is_stopped() || status.raft == nullptr) return {};
  const PeerReport* const report = status.raft->peers.report_of(role.leader);
  return report != nullptr && now - report->at < 3 * election_timeout ? role.leader : PeerId();
}

Health health_of(const SharedParts& shared, PeerId self) {
  const NodeResources& resources = shared.resources;
  const bool is_root = resources.spread == nullptr;
  const StatusBoard::Statuses statuses = shared.board.all();
  if (!shared.life.is_running()) {
    if (!is_root) return Health::good;
    return shared.life.has_failed() ? Health::failed : Health::closed;
  }
  if (std::ranges::any_of(statuses, [](const auto& status) { return status->role.is_stopped(); }))
    return is_root ? Health::shard_stopped : Health::good;
  const StorageMonitor& storage = shared.storage;
  // Test whether a send would be admitted. Its payload is a little smaller than `healthy_room_min`, to leave
  // room for the overhead of its log record.
  constexpr std::uint64_t send_bytes = healthy_room_min - 1024;
  if (storage.is_retrying() || !storage.has_room(send_bytes)) return Health::disk_full;
  const SteadyTime now = resources.clock->steady();
  if (shared.writer.busy_since() + healthy_commit_max <= now) return Health::disk_stalled;
  if (!is_root || resources.network == nullptr) return Health::good;
  // A leader that loses its majority steps down, so a live leader implies that there is a quorum.
  for (const ShardId shard : leader_shards) {
    const ShardStatus& status = *statuses[shard.value];
    const PeerId leader = live_leader(status, self, now, resources.election_timeout);
    const bool is_served = leader == self ? status.role.serves : leader != PeerId();
    if (!is_served || !status.role.covers_access) return Health::no_quorum;
  }
  return Health::good;
}

Milliseconds leaderless_for(const LocalNode& node) {
  const auto status = node.root()->board()->get(catalog_shard);
  if (status->raft == nullptr || status->role.leader != PeerId()) return {};
  return std::chrono::duration_cast<Milliseconds>(node.environment().clock->steady() - status->raft->led_at);
}

bool has_caught_up(const LocalNode& node) {
  if (!node.is_clustered()) return true;
  const SteadyTime now = node.environment().clock->steady();
  const auto is_caught_up = [](const ShardStatus& status) {
    return status.caught_up_at || status.role.serves;
  };
  const StatusBoard::Statuses root = node.root()->board()->all();
  if (!is_caught_up(*root[catalog_shard.value]) || !is_caught_up(*root[data_shard.value])) return false;
  const CatalogView& catalog = *root[catalog_shard.value]->catalog;
  for (const engine::ShardPlace& shard : catalog.shards->shards) {
    const engine::ReplicaPlace* const own = shard.on(node.self());
    if (own == nullptr || own->is_lost) continue;
    const RunningReplica replica = node.find(shard.id);
    if (replica.runner == nullptr || replica.name.replica != own->id) return false;
    const auto status = replica.runner->board()->get(data_shard);
    if (is_caught_up(*status) || status->role.is_stopped()) continue;
    if (status->raft == nullptr || now - status->raft->led_at < readiness_patience) return false;
  }
  return true;
}

}  // namespace peerq::node
