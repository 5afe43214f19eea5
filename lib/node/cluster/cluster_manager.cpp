#include "node/cluster/cluster_manager.hpp"

#include <algorithm>

#include "node/cluster/shard_recovery.hpp"

namespace peerq::node {

ClusterManager::ClusterManager(ShardRunner& catalog, PeerContacts& contacts)
    : catalog_(catalog),
      context_(catalog.services.context),
      contacts_(contacts),
      members_(context_, catalog.view, contacts),
      leadership_(catalog, members_),
      reconciler_(catalog, members_, leadership_),
      quarantine_(catalog),
      heartbeat_(context_.election_timeout),
      feature_admission_(catalog, members_) {}

void ClusterManager::connect() {
  Replica& catalog = catalog_.replica;
  const port::Membership committed = catalog.group->settled_members();
  // A peer that has joined must not answer requests until it has applied the entry that made it a member.
  // Before that, it is replaying old entries, and could accept a user who was removed long ago. The initial
  // members, which are named by entry 1, need not wait.
  if (find_server(committed.servers, context_.self) != nullptr)
    catalog.raft.horizon.became_member(committed.index == LogIndex(1) ? LogIndex() : committed.index);
  context_.network->connect(committed, catalog.group->members());
}

void ClusterManager::admit(const std::shared_ptr<CommandRequest>& request) {
  PEERQ_ASSERT(catalog_.services.strand.is_current() && request->scope == Scope::members);
  Results& results = context_.results;
  if (catalog_.stop_if_damaged()) return results.finish(request, catalog_.replica.stopped);
  if (results.refuse(request, catalog_.access.check_administrator(*request, "inspect or change the cluster")))
    return;
  if (!feature_admission_.admit(request)) return;
  if (engine::is_shard_recovery(request->body) &&
      results.refuse(request,
                     admit_recovery(catalog_, members_, std::get<engine::ChangeShards>(request->body))))
    return;
  if (holds<engine::ChangeShards>(*request)) return catalog_.intake.push(request);
  if (!context_.is_clustered()) {
    return results.finish(
        request,
        Error(errc::not_supported,
              "this node is not part of a cluster; open it with `NodeOptions::cluster` to add peers"));
  }
  catalog_.view.update_raft();
  note_joining(std::get<engine::ChangeMembers>(request->body));
  reconciler_.admit(request);
}

/// A peer's claim is its first sign of life, and the only one if it stops before it has connected.
void ClusterManager::note_joining(const engine::ChangeMembers& change) {
  if (change.verb != engine::MemberVerb::claim || change.peer == PeerId() ||
      find_server(catalog_.view.raft(catalog_shard).members, change.peer) != nullptr)
    return;
  contacts_.note_heard(change.peer, context_.now);
  contacts_.note_traits(change.peer, port::PeerTraits{.is_new = true});
}

bool ClusterManager::leads_any() const {
  return std::ranges::any_of(leader_shards,
                             [this](ShardId id) { return catalog_.view.role(id).is_raft_leader; });
}

void ClusterManager::poll() {
  PEERQ_ASSERT(catalog_.services.strand.is_current());
  leadership_.poll_transfers();
  quarantine_.poll();
  feature_admission_.poll();
  if (context_.is_clustered()) record_saver_.poll();
  if (!heartbeat_.take_due(context_.now) || !leads_any()) return;
  catalog_.view.update_raft();
  if (!catalog_.view.can_lead()) return leadership_.leave_if_stopped();
  leadership_.align();
  if (!catalog_.view.serves_both() || context_.life.is_closing()) return;
  reconciler_.poll();
  home_mover_.poll();
}

SteadyTime ClusterManager::next_deadline() const {
  return std::min(quarantine_.next_deadline(), leads_any() ? heartbeat_.next_at() : SteadyTime::never());
}

}  // namespace peerq::node
