#pragma once
// What the composition root gives a node.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "call/node_budgets.hpp"
#include "call/peer_record.hpp"
#include "call/service.hpp"
#include "peerq/port/clock_records.hpp"
#include "peerq/port/consensus.hpp"
#include "scheduler/disk_health.hpp"

namespace peerq::node {

class StatusBoard;

/// Describes the store of one replica of a spread shard. The store has that shard in the place of the data
/// shard. Its own id and those of the shard's other members are replica ids.
struct SpreadReplica {
  ShardId shard;
  /// The peer that has the replica.
  PeerId peer;
  /// The statuses of that peer's root.
  std::shared_ptr<const StatusBoard> root;
};

/// The settings and resources for the shards of one store: the root, or a replica of a spread shard.
struct NodeResources : Environment {
  std::shared_ptr<port::Store> store;
  /// Null for a node that is not in a cluster.
  std::shared_ptr<port::PeerNetwork> network = nullptr;
  Milliseconds election_timeout{300};
  /// See `ClusterOptions::zone`.
  std::string zone = {};
  /// `ClusterOptions::peers`, and whether this peer's own address is among them.
  std::vector<std::string> listed_peers = {};
  bool lists_itself = false;
  engine::EntryVersions entry_versions = {};
  /// The root and its replicas share it. It is never null.
  std::shared_ptr<PeerRecord> peer_record = std::make_shared<PeerRecord>();
  std::uint64_t max_waiting_bytes = limits::max_waiting_bytes_default;
  /// Null for a root.
  std::shared_ptr<const SpreadReplica> spread = nullptr;
  /// Of a root: its peer can store replicas of spread shards.
  bool has_replica_stores = false;
  NodeBudgets budgets = {};
  /// The root and its replicas share it.
  std::shared_ptr<DiskHealth> disk_health = std::make_shared<DiskHealth>();
  /// Without them, lease time does not count the time that the node was closed.
  std::shared_ptr<port::ClockRecords> clock_records = nullptr;
  /// Runs the store's steps, commits and reads, so that stores work in parallel. Null for the root, which
  /// uses `executor`. Requests are always completed on that one.
  std::shared_ptr<port::Executor> own_lanes = nullptr;
  /// Returns the free space and the limit, or nothing if the file system does not tell. Null in a simulation.
  std::function<std::optional<port::DiskUsage>()> measure_disk = nullptr;

  port::Executor& lanes() const noexcept { return own_lanes != nullptr ? *own_lanes : *executor; }
};

/// When a shard's entries become durable.
/// Interval queues have their own shard, because in the data shard their early acknowledgements would be out
/// of log order. The shortest `sync_interval` in use paces its commits.
enum class Persistence : std::uint8_t {
  durable,   ///< Before they are acknowledged.
  interval,  ///< Within the queues' `sync_interval`.
  memory     ///< Never.
};

/// What the composition root provides for a shard.
struct ShardParts {
  std::string name;
  Persistence persistence = Persistence::durable;
  std::unique_ptr<port::Replicator> replicator = nullptr;
  /// The replicator as a Raft group; null if no other peer has the shard.
  port::Consensus* group = nullptr;
  /// What the group's start asks for.
  port::ReplicatorUpdate first_update = {};
  /// Set if a record of the log cannot be read. The shard must be rebuilt.
  Error damage = {};
};

/// Opens a replicated shard from the log as it is now. Blocks on the disk.
using ReopenShard =
    std::function<Result<void>(const NodeResources& resources, ShardId id, ShardParts& parts)>;

}  // namespace peerq::node
