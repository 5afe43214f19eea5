#pragma once
// Starts, stops and deletes this peer's replicas as the shard map says.
//
// This peer's copy of the map may be old, which can only delay these steps: ids are never reused, and a
// replica that has left the map never returns to it.

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "node/replica_set.hpp"
#include "routing/shard_routes.hpp"

namespace peerq::spread {

/// **Thread** the core lane of the timers' executor, except where noted. It blocks only on the helper lane.
class ReplicaKeeper : public std::enable_shared_from_this<ReplicaKeeper> {
 public:
  ReplicaKeeper(const Dependencies& dependencies, std::shared_ptr<ShardRoutes> routes,
                std::shared_ptr<ReplicaSet> replicas);

  /// Where the replicas submit their calls to other shards. Call it first.
  void set_front(std::weak_ptr<node::Service> front) noexcept { front_ = std::move(front); }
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
  };

  void poll_shard(const engine::ShardPlace& place);
  void poll_running(const engine::ShardPlace& place, const engine::ReplicaPlace& own,
                    node::LocalNode& replica);
  bool admit_replacement(port::ReplicaName name);
  void report(const engine::ChangeShards& change);
  void start(const engine::ShardPlace& place, port::ReplicaName name);
  Error run(port::ReplicaName name, std::shared_ptr<port::Store> store,
            const std::shared_ptr<ShardRoute>& route);
  void watch_for_failure(node::StatusBoard& board);
  void started(port::ReplicaName name, const Error& error);
  void stop_replica(const RunningReplica& replica);
  void await_stopped(const RunningReplica& replica);
  void remove_stores(const engine::ShardMap& map);
  void job_ended(ShardId shard);
  void poll_after(std::chrono::nanoseconds delay);
  template <class Work, class Then>
  void offload(Work work, Then then);

  /// Without `make_client`.
  Dependencies dependencies_;
  const std::shared_ptr<ShardRoutes> routes_;
  const std::shared_ptr<ReplicaSet> replicas_;
  Timers& timers_;
  std::weak_ptr<node::Service> front_;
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

}  // namespace peerq::spread
