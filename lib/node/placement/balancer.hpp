#pragma once
// Runs the planner at the catalog's leader: once a second it collects the status of all peers and shards, and
// submits the planned steps to the catalog. What it remembers only delays decisions, so a new leader starts
// afresh.

#include <chrono>
#include <map>
#include <memory>
#include <vector>

#include "placement/planner.hpp"
#include "routing/router.hpp"

namespace peerq::placement {

/// How long a peer is unreachable before a move to it is given up, and before its replicas are replaced.
inline constexpr auto absent_after = std::chrono::seconds(15);
inline constexpr auto gone_after = std::chrono::minutes(10);
/// How long a joining replica lacks disk space before it is given up, and how long its peer then gets no
/// other.
inline constexpr auto full_disk_patience = std::chrono::seconds(30);
inline constexpr auto full_disk_backoff = std::chrono::minutes(5);
/// How long the same peers must have been in service before the measured load alone moves a replica.
inline constexpr auto weights_settle_after = std::chrono::minutes(1);
/// How long a shard has no queue before it is retired.
inline constexpr auto retire_after = std::chrono::minutes(10);
/// How long a shard without queues has had no leader before it is recovered, if its majority is gone for
/// good.
inline constexpr auto recover_unused_after = std::chrono::seconds(5);

/// **Thread** the core lane of its executor.
class Balancer : public std::enable_shared_from_this<Balancer> {
 public:
  Balancer(std::shared_ptr<routing::Router> router, std::shared_ptr<port::Executor> executor) noexcept
      : router_(std::move(router)), executor_(std::move(executor)) {}

  /// Call it after each change of the catalog.
  void poll();

 private:
  struct History {
    /// Operations per second, averaged over about a minute.
    double load = 0;
    SteadyTime used_at;
    /// When it last had a leader, or was last considered for a recovery.
    SteadyTime led_at;
    /// A refusal of its recovery has been logged since it last had a leader.
    bool is_refusal_logged = false;
    /// Over how many rounds `load` is averaged so far.
    double rounds = 0;
  };

  void begin_round();
  void decide(const port::Answer& status);
  void recover_unused(const port::ClusterView& cluster, const node::CatalogView& catalog,
                      const std::vector<PlannedPeer>& peers);
  void submit(const engine::ChangeShards& step);
  void log_refused_recovery(ShardId shard, const Error& error);
  void track_full_disks(const port::Answer& status);
  std::vector<PlannedPeer> planned_peers(const port::ClusterView& cluster, const node::ShardStatus& root);
  std::map<ShardId, PlannedShard> planned_shards(const std::vector<port::ShardView>& shards);
  Weights judge_weights(const std::vector<PlannedPeer>& peers);
  void forget();
  void end_round();

  const std::shared_ptr<routing::Router> router_;
  const std::shared_ptr<port::Executor> executor_;
  node::StoreRunner& root_ = *router_->node().root();
  const PeerId self_ = router_->node().self();
  const bool is_clustered_ = router_->node().is_clustered();
  /// A round is running or scheduled.
  bool is_active_ = false;
  std::map<PeerId, SteadyTime> reached_at_;
  /// When each joining replica was first seen with a full disk.
  std::map<ReplicaId, SteadyTime> full_since_;
  /// The peers on which a replica did not fit, and when they may be tried again.
  std::map<PeerId, SteadyTime> avoided_until_;
  std::map<ShardId, History> history_;
  /// The peers that are reachable and not drained, and since when it has been these.
  std::vector<PeerId> in_service_;
  SteadyTime in_service_since_;
};

}  // namespace peerq::placement
