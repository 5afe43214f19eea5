#include "node/cluster/replica_manager.hpp"
#include "peerq/port/replica_stores.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace peerq::node {
namespace {

/// The pause between attempts to transfer leadership to the preferred leader. The shard accepts no entries
/// during an attempt, and a failed attempt lasts a whole election timeout.
constexpr auto preferred_transfer_pause = std::chrono::seconds(1);

}  // namespace

std::vector<port::Server> servers_of(const std::vector<engine::ReplicaPlace>& replicas) {
  std::vector<port::Server> servers;
  for (const engine::ReplicaPlace& replica : replicas) {
    if (replica.stays()) servers.push_back({port::member_id(replica.id), std::to_string(replica.peer.value)});
  }
  return servers;
}

ReplicaManager::ReplicaManager(ShardRunner& shard, RaftDriver& raft)
    : shard_(shard),
      context_(shard.services.context),
      raft_(raft),
      leadership_(shard, raft.members),
      quarantine_(shard) {}

void ReplicaManager::poll() {
  PEERQ_ASSERT(shard_.services.strand.is_current());
  quarantine_.poll();
  Replica& replica = shard_.replica;
  if (!replica.is_raft_leader()) {
    transfer_at_ = context_.now + preferred_transfer_pause;
    is_changing_ = false;
  } else if (std::exchange(act_after_, raft_.heartbeat.next_at()) != raft_.heartbeat.next_at() &&
             !context_.life.is_closing()) {
    shard_.view.update_raft();
    const engine::ShardPlace* const place = shard_.view.place();
    if (!shard_.view.can_lead()) {
      leadership_.transfer_to(leadership_.find_target(LeaderPlacement::Candidates::any));
    } else if (place != nullptr && reconcile(*place)) {
      leadership_.leave_if_unfit();
      move_to_preferred(*place);
    }
  } else if (is_changing_ && !context_.life.is_closing() && shard_.view.place() != nullptr) {
    reconcile(*shard_.view.place());
  }
  if (!replica.raft.has_news && !connected_.empty()) return;
  if (auto members = replica.group->members(); members != connected_)
    context_.network->connect({}, connected_ = std::move(members));
}

/// Takes one step to make the Raft configuration match the shard map. Returns false if the step has begun a
/// leadership transfer.
bool ReplicaManager::reconcile(const engine::ShardPlace& place) {
  PEERQ_ASSERT(place.id == context_.spread->shard);
  Replica& replica = shard_.replica;
  is_changing_ = false;
  // Change nothing if the configuration has a replica that this peer's shard map does not know yet. Such a
  // replica was added by an earlier leader that had a newer copy of the map.
  const auto is_newer = [this](const port::Server& server) {
    return port::replica_id(server.id) > shard_.view.catalog().shards->last_replica;
  };
  if (std::ranges::any_of(shard_.view.raft(replica.id).members, is_newer)) return true;
  const auto desired = servers_of(place.replicas);
  const auto step = replica.drive(
      [&](auto& update) { return replica.group->reconcile_members(context_.now, desired, update); });
  if (!step || *step == port::MemberStep::done) return true;
  raft_.idle.wake();
  // Request a checkpoint, so that the new replica can start from a fresh snapshot. A snapshot is usually much
  // smaller than the log since the last checkpoint.
  if (*step == port::MemberStep::adding) replica.unsaved.is_pressed = true;
  is_changing_ = *step != port::MemberStep::transferring_leadership;
  return is_changing_;
}

void ReplicaManager::move_to_preferred(const engine::ShardPlace& place) {
  const engine::ReplicaPlace* const preferred = place.on(place.leader);
  if (preferred == nullptr || !preferred->stays() || context_.now < transfer_at_) return;
  const PeerId target = port::member_id(preferred->id);
  const ClusterMembers& members = raft_.members;
  const PeerReport* const report = members.recent_report(shard_.replica.id, target);
  if (target == context_.self || report == nullptr || !report->status.may_lead ||
      leadership_.is_worse_off(report->status) || !members.votes_on_all(target) || members.is_drained(target))
    return;
  raft_.idle.wake();
  transfer_at_ = context_.now + preferred_transfer_pause;
  leadership_.transfer_to(target);
}

}  // namespace peerq::node
