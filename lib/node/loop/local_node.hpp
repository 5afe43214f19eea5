#pragma once
// This folder runs the shards of a node. `LocalNode` holds the node's stores, a `StoreRunner` recovers and
// closes the shards of one store, and a `ShardLoop` runs the steps of one shard. The API layer creates these
// objects, the placement code adds and removes replicas, the router submits requests, and the server delivers
// peer messages. Any thread may call `LocalNode` and `StoreRunner`. A `ShardLoop` runs on its shard's strand.
//
// `LocalNode` holds the shards that run in this process: the shards of the root (the node's main store), and
// a changing set of replicas of spread shards. All these shards share one scheduler, and receive their peer
// messages over the same connections.

#include <map>
#include <memory>
#include <mutex>
#include <vector>

#include "node/loop/replica_network.hpp"
#include "node/loop/store_runner.hpp"

namespace peerq::node {

struct RunningReplica {
  port::ReplicaName name;
  std::shared_ptr<StoreRunner> runner;
  /// The executor that runs the replica's steps, commits and reads. See `NodeResources::own_lanes`.
  std::shared_ptr<port::Executor> lanes;
  /// Null on a single node.
  std::shared_ptr<ReplicaNetwork> network;
};

/// **Thread** any.
class LocalNode final : public port::PeerListener {
 public:
  /// The caller must recover `root` after this call.
  LocalNode(std::shared_ptr<Scheduler> scheduler, std::shared_ptr<StoreRunner> root, bool is_clustered);

  /// Sets the service that routes requests from one shard to another. Call it before the root recovers.
  void set_front(const std::weak_ptr<Service>& front);

  const Environment& environment() const noexcept { return root_->environment(); }
  Scheduler& scheduler() const noexcept { return *scheduler_; }
  const std::shared_ptr<StoreRunner>& root() const noexcept { return root_; }
  PeerId self() const noexcept { return self_; }
  bool is_clustered() const noexcept { return is_clustered_; }
  /// Returns the newest catalog that this peer has applied.
  std::shared_ptr<const CatalogView> catalog() const { return board_->get(catalog_shard)->catalog; }

  /// Recovers the replica and adds it to the node. If the node has already been abandoned, the new replica is
  /// abandoned too. Blocks on the disk.
  /// **Errors** as for `StoreRunner::recover`. After an error, the caller must `shut` the replica.
  Result<void> start(const RunningReplica& replica);
  /// Stops the replica's executor, releases its store and removes the replica from the node. The replica must
  /// have no running task (see `StoreRunner::quiet`). Blocks.
  void shut(const RunningReplica& replica);
  /// Returns this peer's replica of the shard. If there is none, the result's `runner` is null.
  RunningReplica find(ShardId shard) const;
  std::vector<RunningReplica> replicas() const;
  /// Makes each replica run a step, in which the replica reads the root's new status.
  void wake_replicas() const { scheduler_->poke_groups(&root_->strands()); }

  void on_messages(PeerId from, std::vector<port::PeerEnvelope>&& messages) override;

  // These methods implement the corresponding methods of `Service`.

  void confirm_clock() const;
  void report_damage(ShardId shard, Error damage) const;
  /// Closes all replicas of spread shards in parallel.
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

/// Whether the message is for the root's catalog or data shard, and not for a spread shard.
inline bool is_root_message(const port::PeerEnvelope& message) noexcept {
  return message.receiver == ReplicaId();
}

/// Splits `messages` into batches of consecutive messages, and keeps their order. Each batch holds either
/// messages for the root, or messages from one replica to one other replica.
std::vector<std::vector<port::PeerEnvelope>> split_by_group(std::vector<port::PeerEnvelope> messages);

}  // namespace peerq::node
