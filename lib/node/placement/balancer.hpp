#pragma once
// This folder decides which peers store and lead the spread shards, and carries out these decisions. The
// planner (planner.hpp) computes the changes of the shard map, the `Balancer` submits them to the catalog,
// and the `ReplicaKeeper` of every peer (replica_keeper.hpp) starts, stops and deletes the local replicas to
// match the map. `NodeService` (lib/api) polls the balancer and the keeper when the catalog has changed. Both
// run on the core lane of an executor that they share, and not on a shard's strand. The keeper does its disk
// I/O on that executor's helper lane.
//
// The `Balancer` runs the planner on the catalog's leader. It works in *rounds*: once a second it collects
// the status of all peers and shards, and submits the planned *steps* (changes of the shard map) to the
// catalog. The balancer's state consists of timers and averages. A new leader can safely start without them,
// because their loss only delays decisions.

#include <chrono>
#include <map>
#include <memory>
#include <vector>

#include "node/placement/planner.hpp"
#include "node/routing/router.hpp"

namespace peerq::placement {

/// Once a peer has been unreachable for `absent_after`, moves of replicas to it are abandoned. After
/// `gone_after`, its replicas are replaced.
inline constexpr auto absent_after = std::chrono::seconds(15);
inline constexpr auto gone_after = std::chrono::minutes(10);
/// A joining replica is abandoned once it has lacked disk space for `full_disk_patience`. Its peer then gets
/// no new replica for `full_disk_backoff`.
inline constexpr auto full_disk_patience = std::chrono::seconds(30);
inline constexpr auto full_disk_backoff = std::chrono::minutes(5);
/// The measured loads count as `Weights::uncertain` until the set of peers in service has been unchanged for
/// this long. A peer is *in service* if it is reachable and not drained (`QueueService::drain_peer`).
inline constexpr auto weights_settle_after = std::chrono::minutes(1);
/// How long a shard must have had no queues before it is retired.
inline constexpr auto retire_after = std::chrono::minutes(10);
/// How long a shard without queues must have had no leader before the balancer recovers it, that is, restarts
/// it with a single replica. A shard is recovered only if a majority of the replicas is gone for good.
inline constexpr auto recover_unused_after = std::chrono::seconds(5);

/// **Thread** the core lane of its executor.
class Balancer : public std::enable_shared_from_this<Balancer> {
 public:
  Balancer(std::shared_ptr<routing::Router> router, std::shared_ptr<port::Executor> executor) noexcept
      : router_(std::move(router)), executor_(std::move(executor)) {}

  /// Must be called after each change of the catalog.
  void poll();

 private:
  struct History {
    /// The shard's operations per second, averaged over about a minute.
    double load = 0;
    SteadyTime used_at;
    /// The last time at which the shard had a leader or was considered for a recovery.
    SteadyTime led_at;
    /// The number of rounds over which `load` has been averaged so far.
    double rounds = 0;
  };

  void begin_round();
  void decide(const node::ClusterReport& status);
  void recover_unused(const port::ClusterView& cluster, const node::CatalogView& catalog,
                      const std::vector<PlannedPeer>& peers);
  void submit(const engine::ChangeShards& step);
  void track_full_disks(const node::ClusterReport& status);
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
  /// Whether a round is running or scheduled.
  bool is_active_ = false;
  std::map<PeerId, SteadyTime> reached_at_;
  /// The time at which each joining replica was first seen with a full disk.
  std::map<ReplicaId, SteadyTime> full_since_;
  /// The peers on which a replica did not fit, each with the time at which it may get a replica again.
  std::map<PeerId, SteadyTime> avoided_until_;
  std::map<ShardId, History> history_;
  /// The peers that are reachable and not drained, and the time at which this list last changed.
  std::vector<PeerId> in_service_;
  SteadyTime in_service_since_;
};

}  // namespace peerq::placement
