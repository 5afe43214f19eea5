#pragma once
// Starts, stops and deletes this peer's replicas, so that they match the shard map.
//
// This peer's copy of the map may be out of date. That can only delay these steps and never makes them wrong,
// because replica ids are never reused, and a replica that has left the map never returns to it.
//
// If a replica has failed and cannot be rebuilt, the keeper reports it to the catalog as *lost* about 2 s
// later, so that the planner replaces it. A replica that has stopped only because this peer needs an upgrade
// is not reported. The files of a lost replica are kept until it has left the Raft group. If the replica can
// be opened again before it is replaced, the keeper takes the report back (`ShardVerb::keep`).

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "node/routing/router.hpp"

namespace peerq::placement {

/// The functions with which the keeper opens replicas. lib/api/open provides them.
struct ReplicaFactory {
  std::shared_ptr<port::ReplicaStores> stores;
  /// Opens the replica's store, and first creates it if necessary. Blocks on the disk.
  std::function<Result<std::shared_ptr<port::Store>>(const engine::ShardPlace&, ReplicaId)> open_store;
  /// Creates a replica on an open store. The replica has not replayed its log yet. Blocks on the disk.
  std::function<Result<node::RunningReplica>(port::ReplicaName, std::shared_ptr<port::Store>)> make_replica;
};

/// **Thread** the core lane of the keeper's executor, except where noted. All blocking work runs on the
/// helper lane.
class ReplicaKeeper : public std::enable_shared_from_this<ReplicaKeeper> {
 public:
  ReplicaKeeper(std::shared_ptr<routing::Router> router, std::shared_ptr<port::Executor> executor,
                ReplicaFactory factory) noexcept
      : router_(std::move(router)), executor_(std::move(executor)), factory_(std::move(factory)) {}

  /// Must be called after each change of the catalog.
  void poll();
  /// Prevents the keeper from starting any more work. **Thread** any.
  void stop() noexcept { is_stopped_ = true; }
  /// Waits for the work that is still running after `stop`. Returns false if the work has not ended by
  /// `deadline`. **Thread** any.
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
  /// The stores that may exist on this peer's disk. The stores from before the last restart are included once
  /// `is_listed_` is set.
  std::set<port::ReplicaName> stored_;
  bool is_listed_ = false;
  std::map<port::ReplicaName, Failure> failures_;
  /// For each shard, the replicas that have failed while running since this peer started.
  std::map<ShardId, std::set<ReplicaId>> failed_replicas_;
  /// For each shard, the deadline of the last report that was submitted about its replica.
  std::map<ShardId, SteadyTime> report_deadlines_;
  bool is_poll_due_ = false;
  std::atomic<bool> is_stopped_{false};
  /// The number of tasks that are queued or running on the helper lane.
  std::atomic<std::uint32_t> offloaded_{0};
};

}  // namespace peerq::placement
