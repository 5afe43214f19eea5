#include "node/cluster/shard_reporter.hpp"

#include <algorithm>
#include <utility>

#include "node/cluster/replica_manager.hpp"
#include "peerq/port/replica_stores.hpp"

namespace peerq::node {

port::ShardView view_of(const engine::ShardPlace& place) {
  port::ShardView view{
      .id = place.id, .version = place.version, .preferred_leader = place.leader, .queues = place.queues};
  for (const engine::ReplicaPlace& replica : place.replicas) view.replicas.push_back({.place = replica});
  return view;
}

void ShardReporter::answer(const RequestPointer& query) {
  Context& context = shard_.services.context;
  const engine::ShardPlace* const place = shard_.view.place();
  if (place == nullptr) return context.results.finish(query, errc::no_quorum);
  if (shard_.stop_if_damaged()) return context.results.finish(query, shard_.replica.stopped);
  port::ShardView view = view_of(*place);
  const port::StoreUsage usage = context.store->usage();
  view.leader = context.spread->peer;
  view.is_idle = shard_.replica.raft.is_idle;
  view.has_transfers = !shard_.replica.queues->queues_moving().empty();
  view.bytes = usage.log_bytes + usage.state_bytes;
  view.operations_per_second = shard_.operations.per_second(context.now);
  add_replicas(view);
  result_in<ReadShard>(query) = std::move(view);
  shard_.finish_read(query, {});
}

void ShardReporter::add_replicas(port::ShardView& view) const {
  if (raft_ == nullptr) {
    view.is_reconciled = true;
    for (port::ReplicaView& replica : view.replicas) {
      replica.votes = true;
      replica.reachability = port::Reachability::reachable;
    }
    return;
  }
  const auto desired = servers_of(shard_.view.place()->replicas);
  const port::Consensus& group = *shard_.replica.group;
  view.is_reconciled = std::ranges::is_permutation(desired, group.settled_members().servers) &&
                       std::ranges::is_permutation(desired, group.members());
  const port::ClusterView members = raft_->health.view();
  for (port::ReplicaView& replica : view.replicas) {
    const port::PeerView* const member = row_of(members, port::member_id(replica.place.id));
    if (member == nullptr) continue;
    replica.votes = is_voter(member->server);
    replica.lacks_bytes = member->lacks_bytes;
    replica.reachability = member->reachability;
    replica.problem = member->problem;
  }
}

}  // namespace peerq::node
