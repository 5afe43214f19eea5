#include "node/loop/local_node.hpp"

#include <algorithm>
#include <utility>

#include "peerq/base/plant.hpp"
#include "peerq/port/replica_stores.hpp"

namespace peerq::node {

std::vector<std::vector<port::PeerEnvelope>> split_by_group(std::vector<port::PeerEnvelope> messages) {
  const auto belong_together = [](const port::PeerEnvelope& a, const port::PeerEnvelope& b) {
    return a.receiver == b.receiver && (is_root_message(a) || (a.shard == b.shard && a.sender == b.sender));
  };
  std::vector<std::vector<port::PeerEnvelope>> runs;
  for (port::PeerEnvelope& message : messages) {
    if (runs.empty() || !belong_together(runs.back().front(), message)) runs.emplace_back();
    runs.back().push_back(std::move(message));
  }
  return runs;
}

LocalNode::LocalNode(std::shared_ptr<Scheduler> scheduler, std::shared_ptr<StoreRunner> root,
                     bool is_clustered)
    : scheduler_(std::move(scheduler)),
      root_(std::move(root)),
      board_(root_->board()),
      self_(root_->store().identity().peer),
      is_clustered_(is_clustered) {}

void LocalNode::set_front(const std::weak_ptr<Service>& front) {
  front_ = front;
  root_->set_front(front);
}

Result<void> LocalNode::start(const RunningReplica& replica) {
  replica.runner->set_front(front_);
  if (auto recovered = replica.runner->recover(); !recovered) return recovered;
  std::unique_lock lock(mutex_);
  const bool is_new = replicas_.emplace(replica.name.shard, replica).second;
  PEERQ_ASSERT(is_new);  // a peer runs at most one replica of a shard
  const bool is_abandoned = is_abandoned_;
  lock.unlock();
  if (is_abandoned) replica.runner->abandon();
  return {};
}

void LocalNode::shut(const RunningReplica& replica) {
  replica.lanes->stop();
  replica.runner->shut();
  std::unique_lock lock(mutex_);
  const auto removed = replicas_.extract(replica.name.shard);
  lock.unlock();
  PEERQ_ASSERT(removed.empty() || removed.mapped().runner == replica.runner);
}

RunningReplica LocalNode::find(ShardId shard) const {
  const std::lock_guard lock(mutex_);
  const auto found = replicas_.find(shard);
  return found != replicas_.end() ? found->second : RunningReplica();
}

std::vector<RunningReplica> LocalNode::replicas() const {
  const std::lock_guard lock(mutex_);
  std::vector<RunningReplica> out;
  for (const auto& [shard, replica] : replicas_) out.push_back(replica);
  return out;
}

/// All shards share the connection to a peer, so `messages` can be for several shards. An empty list means
/// that a large frame is still arriving, which shows that the sender is alive. That frame may be for any
/// shard, so all replicated shards are told.
void LocalNode::on_messages(PeerId from, std::vector<port::PeerEnvelope>&& messages) {
  if (messages.empty()) {
    for (const RunningReplica& replica : replicas()) {
      if (const ReplicaId sender = replica.network->replica_on(from); sender != ReplicaId())
        replica.runner->on_messages(port::member_id(sender), {});
    }
  }
  if (std::ranges::all_of(messages, is_root_message)) return root_->on_messages(from, std::move(messages));
  for (auto& run : split_by_group(std::move(messages))) deliver(from, std::move(run));
}

/// Passes one batch from `split_by_group` to its store. Drops the batch if this peer does not run the
/// receiving replica, or if the sending replica is known to be on another peer.
void LocalNode::deliver(PeerId from, std::vector<port::PeerEnvelope>&& messages) const {
  const port::PeerEnvelope& first = messages.front();
  if (is_root_message(first)) return root_->on_messages(from, std::move(messages));
  const RunningReplica replica = find(first.shard);
  const ReplicaId sender = first.sender;
  const bool is_for_it = first.receiver == replica.name.replica || PEERQ_PLANTED(replica_id_ignored);
  if (replica.runner == nullptr || !is_for_it || sender == ReplicaId() ||
      !replica.network->learn(sender, from))
    return;
  for (port::PeerEnvelope& message : messages) message.shard = data_shard;
  replica.runner->on_messages(port::member_id(sender), std::move(messages));
}

void LocalNode::confirm_clock() const {
  root_->confirm_clock();
  for (const RunningReplica& replica : replicas()) replica.runner->confirm_clock();
}

/// Handles a report that a received queue message is corrupt. Stops the shard only if the message came from
/// the local store. If another peer supplied it, the local store may be intact, so the report is only logged.
void LocalNode::report_damage(ShardId shard, Error damage) const {
  const bool is_spread = engine::is_spread(shard);
  const auto runner = is_spread ? find(shard).runner : root_;
  const bool is_replicated = is_clustered_ && shard != interval_shard && shard != memory_shard;
  if (runner != nullptr && (!is_replicated || runner->serves_queues()))
    return runner->stop_shard(is_spread ? data_shard : shard, std::move(damage));
  environment().observer->log(LogLevel::error,
                              "received a damaged message from another peer: " + damage.text());
}

Result<void> LocalNode::close_replicas(SteadyTime deadline) const {
  const auto running = replicas();
  for (const RunningReplica& replica : running) replica.runner->begin_close();
  Result<void> result;
  for (const RunningReplica& replica : running) {
    auto closed = replica.runner->close(deadline);
    if (result || closed.error() == errc::timeout) result = std::move(closed);
  }
  return result;
}

void LocalNode::abandon() {
  {
    const std::lock_guard lock(mutex_);
    is_abandoned_ = true;
  }
  for (const RunningReplica& replica : replicas()) replica.runner->abandon();
  root_->abandon();
}

bool LocalNode::quiet(SteadyTime deadline) const {
  const auto is_quiet = [deadline](const RunningReplica& replica) { return replica.runner->quiet(deadline); };
  return std::ranges::all_of(replicas(), is_quiet) && root_->quiet(deadline);
}

void LocalNode::shut_replicas() {
  const auto running = replicas();
  for (const RunningReplica& replica : running) replica.lanes->stop();
  for (const RunningReplica& replica : running) shut(replica);
}

}  // namespace peerq::node
