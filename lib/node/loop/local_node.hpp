#pragma once
// The shards that run in this process: those of the root, and a changing set of replicas of spread shards.
// They have one scheduler, and get their peer messages from the same connections.

#include <map>
#include <memory>
#include <mutex>
#include <vector>

#include "loop/replica_network.hpp"
#include "loop/store_runner.hpp"

namespace peerq::node {

struct RunningReplica {
  port::ReplicaName name;
  std::shared_ptr<StoreRunner> runner;
  /// See `NodeResources::own_lanes`.
  std::shared_ptr<port::Executor> lanes;
  /// Null on a single node.
  std::shared_ptr<ReplicaNetwork> network;
};

/// **Thread** any.
class LocalNode final : public port::PeerListener {
 public:
  /// `root` has yet to recover.
  LocalNode(std::shared_ptr<Scheduler> scheduler, std::shared_ptr<StoreRunner> root, bool is_clustered);

  /// Where the requests go that shards make of other shards. Call it before the root recovers.
  void set_front(const std::weak_ptr<Service>& front);

  const Environment& environment() const noexcept { return root_->environment(); }
  Scheduler& scheduler() const noexcept { return *scheduler_; }
  const std::shared_ptr<StoreRunner>& root() const noexcept { return root_; }
  PeerId self() const noexcept { return self_; }
  bool is_clustered() const noexcept { return is_clustered_; }
  /// The newest that this peer has applied.
  std::shared_ptr<const CatalogView> catalog() const { return board_->get(catalog_shard)->catalog; }

  /// Recovers the replica and adds it, abandoned if the others are. Blocks on the disk.
  /// **Errors** as `StoreRunner::recover`; the caller must then `shut` it.
  Result<void> start(const RunningReplica& replica);
  /// Stops the replica's lanes, releases its store and removes it. It must be quiet. Blocks.
  void shut(const RunningReplica& replica);
  /// `runner` is null if this peer runs no replica of the shard.
  RunningReplica find(ShardId shard) const;
  std::vector<RunningReplica> replicas() const;
  /// Gives each replica a step, in which it reads the root's new status.
  void wake_replicas() const { scheduler_->poke_groups(&root_->strands()); }

  void on_messages(PeerId from, std::vector<port::PeerEnvelope>&& messages) override;

  // As in `Service`.

  void confirm_clock() const;
  void report_damage(ShardId shard, Error damage) const;
  /// The replicas close in parallel.
  Result<void> close_replicas(SteadyTime deadline) const;
  void abandon();
  bool quiet(SteadyTime deadline) const;
  void shut_replicas();

 private:
  void deliver(PeerId from, std::vector<port::PeerEnvelope>&& messages) const;

  const std::shared_ptr<Scheduler> scheduler_;
  const std::shared_ptr<StoreRunner> root_;
  const std::shared_ptr<const StatusBoard> board_;
  const PeerId self_;
  const bool is_clustered_;
  std::weak_ptr<Service> front_;

  mutable std::mutex mutex_;
  std::map<ShardId, RunningReplica> replicas_;
  bool is_abandoned_ = false;
};

/// Whether the message is for the catalog or the shared data shard, and not for a spread shard.
inline bool is_root_message(const port::PeerEnvelope& message) noexcept {
  return message.receiver == ReplicaId();
}

/// Splits `messages` into runs that are for the root, or from one replica to one other. Keeps their order.
std::vector<std::vector<port::PeerEnvelope>> split_by_group(std::vector<port::PeerEnvelope> messages);

}  // namespace peerq::node
