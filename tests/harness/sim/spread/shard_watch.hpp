#pragma once
// Checks the spread shards of a simulated cluster past the API: the messages between their replicas, their
// disks and states, and the placement in the catalog.

#include <cstddef>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "harness/sim/cluster_clients.hpp"
#include "node/local_node.hpp"

namespace peerq::test {

/// Null if the peer is not running or is closing.
const node::LocalNode* local_node_of(testkit::SimCluster& cluster, std::size_t peer);

/// Violations go to the world.
class ShardWatch {
 public:
  explicit ShardWatch(ClusterWorld& world) : world_(world) {}
  ShardWatch(const ShardWatch&) = delete;
  ShardWatch& operator=(const ShardWatch&) = delete;

  /// Watches from now on, as long as the scheduler runs.
  void begin();
  void look();
  /// The simulation itself deletes this replica's files.
  void note_loss(port::ReplicaName replica) { stored_.erase(replica); }

  /// The newest shard map that any peer has applied.
  const engine::ShardMap& map() const noexcept { return *map_; }
  /// The peer that leads the shard, if one that is running considers itself the leader.
  std::optional<std::size_t> leader_of(ShardId shard) const;
  /// Whether every shard has `factor` running replicas that have applied the same entries, and `peers` store
  /// no others.
  bool is_whole(const std::vector<std::size_t>& peers, std::size_t factor) const;
  /// The map and the progress of the replicas, for the text of a violation.
  std::string describe() const;

 private:
  struct Leadership {
    ReplicaId leader;
    /// The highest commit index that it has announced.
    LogIndex committed;
  };

  void look_again();
  void hear(std::size_t from, const port::PeerEnvelope& word);
  void check_answer(std::size_t from, const port::PeerEnvelope& word, const port::PeerMessage& message);
  void follow_catalog(std::size_t peer, const node::CatalogView& catalog);
  void check_placement(const engine::QueueConfig& queue);
  void compare_state(const node::RunningReplica& replica);
  void check_deletions();
  void violation(ShardId shard, const std::string& what);

  ClusterWorld& world_;
  std::shared_ptr<const engine::ShardMap> map_ = std::make_shared<engine::ShardMap>();
  /// The catalog entry as of which `map_` holds.
  LogIndex map_index_;
  /// The shards of each queue when it was first seen.
  std::map<QueueId, std::vector<ShardId>> placements_;
  /// The replicas that have had a disk and were not seen to lose it, and their peers.
  std::map<port::ReplicaName, std::size_t> stored_;
  std::map<std::pair<ShardId, Term>, Leadership> terms_;
  /// Senders and receivers of Raft requests.
  std::set<std::pair<ReplicaId, ReplicaId>> asked_;
  /// The newest committed entry that each replica has acknowledged.
  std::map<ReplicaId, LogIndex> promised_;
  /// By the last applied entry.
  std::map<std::pair<ShardId, LogIndex>, StateDigest> digests_;
  bool has_failed_ = false;
};

}  // namespace peerq::test
