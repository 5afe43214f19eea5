#pragma once
// Checks the spread shards of a simulated cluster past the API: the messages between their replicas, their
// disks and states, and the placement in the catalog.

#include <cstddef>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "adapters/wire/codec.hpp"
#include "harness/sim/cluster_clients.hpp"
#include "node/loop/local_node.hpp"

namespace peerq::test {

/// Null if the peer is not running or is closing.
const node::LocalNode* local_node_of(SimRig& cluster, std::size_t peer);

/// Violations go to the world.
class ShardWatch {
 public:
  explicit ShardWatch(ClusterWorld& world) : world_(world) {}
  ShardWatch(const ShardWatch&) = delete;
  ShardWatch& operator=(const ShardWatch&) = delete;

  /// Watches from now on, as long as the scheduler runs.
  void begin();
  void look();
  /// The part of `look` that brings `map` and `queue` up to date. It is cheap.
  void follow_catalogs();
  /// The simulation itself deletes this replica's files.
  void note_loss(port::ReplicaName replica) { stored_.erase(replica); }

  /// The newest shard map that any peer has applied.
  const engine::ShardMap& map() const noexcept { return *map_; }
  /// The queue in the newest catalog that any peer has applied. It must have existed at some time.
  const engine::QueueConfig& queue(const std::string& name) const { return queues_.at(name); }
  /// The number of the queue's generations whose old parts are known to be sealed (S86).
  std::size_t seals_of(const std::string& name) const;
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
  void read_records(ShardId shard, const std::vector<port::LogRecord>& records);
  void check_send(ShardId shard, const port::LogRecord& record, const engine::Send& send);
  void check_placement(const engine::QueueConfig& queue);
  void compare_state(const node::RunningReplica& replica);
  void check_deletions();
  void violation(ShardId shard, const std::string& what);

  ClusterWorld& world_;
  std::shared_ptr<const engine::ShardMap> map_ = std::make_shared<engine::ShardMap>();
  /// The catalog entry as of which `map_` holds.
  LogIndex map_index_;
  /// By name.
  std::map<std::string, engine::QueueConfig> queues_;
  std::shared_ptr<const port::Codec> codec_ = wire::make_codec();
  /// The log records that `read_records` has seen.
  std::set<std::tuple<ShardId, LogIndex, Term>> records_;
  /// The roles with which the leader of a term has sealed a part. A later leader may lack that entry.
  std::map<std::pair<QueueId, Term>, engine::PartRole> seals_;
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
