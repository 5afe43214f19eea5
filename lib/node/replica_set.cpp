#include "node/replica_set.hpp"

#include <algorithm>
#include <utility>

#include "peerq/base/plant.hpp"

namespace peerq::spread {

void ReplicaSet::add(const RunningReplica& replica) {
  std::unique_lock lock(mutex_);
  replicas_[replica.name.shard] = replica;
  const bool is_abandoned = is_abandoned_;
  lock.unlock();
  if (is_abandoned) replica.node->abandon();
}

void ReplicaSet::erase(ShardId shard) {
  std::unique_lock lock(mutex_);
  const auto removed = replicas_.extract(shard);
  lock.unlock();
}

RunningReplica ReplicaSet::find(ShardId shard) const {
  const std::lock_guard lock(mutex_);
  const auto found = replicas_.find(shard);
  return found != replicas_.end() ? found->second : RunningReplica();
}

std::vector<RunningReplica> ReplicaSet::all() const {
  const std::lock_guard lock(mutex_);
  std::vector<RunningReplica> out;
  for (const auto& [shard, replica] : replicas_) out.push_back(replica);
  return out;
}

void ReplicaSet::on_messages(PeerId from, std::vector<port::PeerEnvelope>&& messages) const {
  if (messages.empty()) {
    for (const RunningReplica& replica : all()) {
      if (const ReplicaId sender = replica.network->replica_on(from); sender != ReplicaId())
        replica.node->on_messages(PeerId(sender.value), {});
    }
    return;
  }
  const RunningReplica replica = find(messages.front().shard);
  const ReplicaId sender = messages.front().sender;
  const bool is_for_it =
      messages.front().receiver == replica.name.replica || PEERQ_PLANTED(replica_id_ignored);
  if (replica.node == nullptr || !is_for_it || sender == ReplicaId() || !replica.network->learn(sender, from))
    return;
  for (port::PeerEnvelope& word : messages) word.shard = data_shard;
  replica.node->on_messages(PeerId(sender.value), std::move(messages));
}

Result<void> ReplicaSet::close(SteadyTime deadline) const {
  const auto replicas = all();
  for (const RunningReplica& replica : replicas) replica.node->begin_close();
  Result<void> result;
  for (const RunningReplica& replica : replicas) {
    auto closed = replica.node->close(deadline);
    if (result || closed.error() == errc::timeout) result = std::move(closed);
  }
  return result;
}

void ReplicaSet::abandon() {
  {
    const std::lock_guard lock(mutex_);
    is_abandoned_ = true;
  }
  for (const RunningReplica& replica : all()) replica.node->abandon();
}

bool ReplicaSet::quiet(SteadyTime deadline) const {
  return std::ranges::all_of(all(),
                             [deadline](const RunningReplica& one) { return one.node->quiet(deadline); });
}

void ReplicaSet::shut() {
  const auto replicas = all();
  for (const RunningReplica& replica : replicas) replica.node->executor().stop();
  for (const RunningReplica& replica : replicas) {
    replica.node->shut();
    erase(replica.name.shard);
  }
}

}  // namespace peerq::spread
