#pragma once
// The settings and dependencies that a node receives from the code that assembles it (lib/api/open).

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "call/node_budgets.hpp"
#include "call/peer_record.hpp"
#include "call/service.hpp"
#include "node/scheduler/disk_health.hpp"
#include "peerq/port/clock_records.hpp"
#include "peerq/port/consensus.hpp"

namespace peerq::node {

class StatusBoard;

/// Describes the store of one replica of a spread shard. In such a store, the spread shard takes the place of
/// the data shard. The members of its Raft group are replicas and not peers. A `PeerId` that names a member,
/// including the store's own id, therefore holds a replica id.
struct SpreadReplica {
  ShardId shard;
  /// The peer that hosts the replica.
  PeerId peer;
  /// The statuses of the shards in that peer's main store.
  std::shared_ptr<const StatusBoard> root;
};

/// The settings and resources for the shards of one store, which is either the main store (`root` in the
/// code) or a replica of a spread shard.
struct NodeResources : Environment {
  std::shared_ptr<port::Store> store;
  /// The connections to the other peers; null if the node is not in a cluster.
  std::shared_ptr<port::PeerNetwork> network = nullptr;
  Milliseconds election_timeout{300};
  /// See `ClusterOptions::zone`.
  std::string zone = {};
  /// The addresses in `ClusterOptions::peers`, and whether this peer's own address is among them.
  std::vector<std::string> listed_peers = {};
  bool lists_itself = false;
  engine::EntryVersions entry_versions = {};
  /// The main store and the peer's replicas share this record. It is never null.
  std::shared_ptr<PeerRecord> peer_record = std::make_shared<PeerRecord>();
  std::uint64_t max_waiting_bytes = limits::max_waiting_bytes_default;
  /// Describes the replica if the store belongs to a spread shard; null for the main store.
  std::shared_ptr<const SpreadReplica> spread = nullptr;
  /// Set only for the main store: true if its peer can store replicas of spread shards.
  bool has_replica_stores = false;
  NodeBudgets budgets = {};
  /// The main store and the peer's replicas share this object.
  std::shared_ptr<DiskHealth> disk_health = std::make_shared<DiskHealth>();
  /// The stored clock readings from which a restarted node learns how long it was closed. If this is null,
  /// that time does not count towards the expiry of leases.
  std::shared_ptr<port::ClockRecords> clock_records = nullptr;
  /// Gets the data shard's floor of sequence numbers, and returns a higher one if the directory is a copy
  /// (S58). The function is null in a cluster and in a simulation.
  std::function<std::uint64_t(std::uint64_t)> floor_of_copy = nullptr;
  /// The executor that runs this store's steps, commits and reads, so that stores work in parallel. It is
  /// null for the main store, which uses `executor`. Requests are always completed on `executor`.
  std::shared_ptr<port::Executor> own_lanes = nullptr;
  /// Returns the disk's free space and the limit on its use, or nothing if they cannot be determined. The
  /// function is null in a simulation.
  std::function<std::optional<port::DiskUsage>()> measure_disk = nullptr;
  /// Returns the heap's free pages to the system. The function is null without `NodeOptions::trim_heap`.
  std::function<void()> trim_heap = nullptr;
  /// The catalog's time when the directory was upgraded from 0.5.0 or earlier, or 0 if it never was. Only
  /// the users who existed then read the outcomes whose requester is unknown (S77).
  WallTime upgrade_time = {};

  port::Executor& lanes() const noexcept { return own_lanes != nullptr ? *own_lanes : *executor; }
};

/// Says when a shard's entries become durable.
///
/// A queue with the durability `interval` acknowledges an entry before the entry is durable. These queues
/// need a shard of their own, because a shard acknowledges its entries in order. In the data shard they would
/// have to wait until the earlier entries of `sync` queues are durable. The interval shard commits as often
/// as the shortest `sync_interval` of its queues requires.
enum class Persistence : std::uint8_t {
  durable,   ///< Entries are durable before they are acknowledged.
  interval,  ///< Entries become durable within the queues' `sync_interval`.
  memory     ///< Entries never become durable.
};

/// The dependencies of one shard, which the code that assembles the node provides.
struct ShardParts {
  std::string name;
  Persistence persistence = Persistence::durable;
  std::unique_ptr<port::Replicator> replicator = nullptr;
  /// The Raft interface of `replicator`; null if the shard is not replicated.
  port::Consensus* group = nullptr;
  /// The work that the Raft group produced when it started. The shard has yet to carry it out.
  port::ReplicatorUpdate first_update = {};
  /// Set if a record of the log cannot be read. The shard must be rebuilt.
  Error damage = {};
};

/// Opens a replicated shard from the current contents of the log. Blocks on the disk.
using ReopenShard =
    std::function<Result<void>(const NodeResources& resources, ShardId id, ShardParts& parts)>;

}  // namespace peerq::node
