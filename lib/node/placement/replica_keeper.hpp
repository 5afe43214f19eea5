#pragma once
// Starts, stops and deletes this peer's replicas as the shard map says.
//
// This peer's copy of the map may be old, which can only delay these steps: ids are never reused, and a
// replica that has left the map never returns to it.
//
// A replica that has stopped and cannot be rebuilt is reported as lost after about 2 s, unless it only needs
// an upgrade. Its files stay until it has left the Raft group. If it opens again before it is replaced, the
// step `keep` takes the report back.

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "routing/router.hpp"

namespace peerq::placement {

/// How the composition root opens replicas.
struct ReplicaFactory {
  std::shared_ptr<port::ReplicaStores> stores;
  /// Opens the replica's store, which it first creates if necessary. Blocks on the disk.
  std::function<Result<std::shared_ptr<port::Store>>(const engine::ShardPlace&, ReplicaId)> open_store;
  /// Returns a replica that has yet to recover. Blocks on the disk.
  std::function<Result<node::RunningReplica>(port::ReplicaName, std::shared_ptr<port::Store>)> make_replica;
};

/// **Thread** the core lane of its executor, except where noted. It blocks only on the helper lane.
class ReplicaKeeper : public std::enable_shared_from_this<ReplicaKeeper> {
 public:
  ReplicaKeeper(std::shared_ptr<routing::Router> router, std::shared_ptr<port::Executor> executor,
                ReplicaFactory factory) noexcept
      : router_(std::move(router)), executor_(std::move(executor)), factory_(std::move(factory)) {}

  /// Call it after each change of the catalog.
  void poll();
  /// Starts no more work. **Thread** any.
  void stop() noexcept { is_stopped_ = true; }
  /// After `stop`: waits for the work that is running. False at `deadline`. **Thread** any.
  bool quiet(SteadyTime deadline);

 private:
  struct Failure {
    Error error;
    SteadyTime retry_at;
    bool is_logged = false;
  };

  void poll_shard(const engine::ShardPlace& place, bool is_map_restored);
  void poll_running(const engine::ShardPlace& place, const engine::ReplicaPlace& own,
                    node::StoreRunner& replica);
  bool admit_replacement(port::ReplicaName name);
  void report(const engine::ChangeShards& change);
  void start(const engine::ShardPlace& place, port::ReplicaName name);
  Error run(port::ReplicaName name, std::shared_ptr<port::Store> store,
            const std::shared_ptr<routing::ShardRoute>& route);
  void watch_for_failure(node::StatusBoard& board);
  void started(port::ReplicaName name, const Error& error);
  void stop_replica(const node::RunningReplica& replica);
  void await_stopped(const node::RunningReplica& replica);
  void remove_stores(const engine::ShardMap& map);
  void job_ended(ShardId shard);
  void poll_after(std::chrono::nanoseconds delay);
  template <class Work, class Then>
  void offload(Work work, Then then);

  const std::shared_ptr<routing::Router> router_;
  const std::shared_ptr<port::Executor> executor_;
  const ReplicaFactory factory_;
  node::LocalNode& node_ = router_->node();
  Observer& observer_ = *node_.environment().observer;

  /// The shards whose replica is being started, stopped or deleted.
  std::set<ShardId> busy_;
  /// The stores that may exist. Those of earlier runs are included once `is_listed_` is set.
  std::set<port::ReplicaName> stored_;
  bool is_listed_ = false;
  std::map<port::ReplicaName, Failure> failures_;
  /// The replicas of each shard that have failed while running, since this peer started.
  std::map<ShardId, std::set<ReplicaId>> failed_replicas_;
  /// When the last report about each shard's replica expires.
  std::map<ShardId, SteadyTime> report_deadlines_;
  bool is_poll_due_ = false;
  std::atomic<bool> is_stopped_{false};
  /// How many tasks are on the helper lane.
  std::atomic<std::uint32_t> offloaded_{0};
};

}  // namespace peerq::placement
