#pragma once
// The spread shards of a closed directory: which of them it has, and how they all become its own.

#include <optional>
#include <string>
#include <vector>

#include "adapters/storage/inspect/inspected_store.hpp"
#include "peerq/cluster.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/rows/shard_map.hpp"
#include "peerq/port/replica_stores.hpp"

namespace peerq::detail {

/// **Thread** one at a time; blocks on the disk. No node may use the directory.
class StoredShards {
 public:
  struct Shard {
    ShardId id;
    /// The queues that have a part on it.
    std::vector<std::string> queues = {};
    /// The most up-to-date of its replicas in the directory.
    std::optional<ReplicaId> replica = {};
    /// That replica has data, and is neither joining the shard nor removed from it.
    bool is_complete = false;
    /// Set if that replica has been verified in full, until `gather` changes it.
    std::optional<storage::InspectedStore> verified = {};
  };

  /// Reads the catalog alone, so no shard has a replica yet. It works for a backup too.
  /// **Errors** corrupt, version_mismatch, data_dir_unsupported.
  static Result<StoredShards> read_catalog(const std::string& directory);
  /// Also chooses among the replicas. For a recovery, it verifies each of them in full.
  /// **Errors** as above; corrupt: one is damaged or of another cluster; data_dir_unsupported: one cannot be
  /// read.
  static Result<StoredShards> read(const std::string& directory, bool is_recovery = false);

  /// The peer whose directory this is, or was copied.
  PeerId peer() const noexcept { return identity_.peer; }
  const std::vector<Shard>& shards() const noexcept { return shards_; }
  /// The `interval` queues that another member stores, as of the last checkpoint, as in `cache (peer 7)`.
  const std::vector<std::string>& interval_queues_elsewhere() const noexcept { return elsewhere_; }
  /// Whether the replicas in one directory can lag behind their leaders by different amounts.
  bool may_lag_unevenly() const;
  /// The shards without a complete replica.
  std::vector<MissingShard> missing() const;
  /// The shards that have no replica among `names`.
  std::vector<MissingShard> missing_from(const std::vector<port::ReplicaName>& names) const;

  /// Makes each chosen replica the only member of its shard, in a new epoch of `cluster` and under a new id.
  /// A shard without one starts empty. Returns the command that the catalog must then get, if it has shards.
  /// After a crash before that, everything can be repeated. `look` gets the bytes verified so far.
  /// **Errors** corrupt, storage_full, limit_exceeded, node_failed; those of `look`. **Durable** on return.
  Result<std::optional<engine::ChangeShards>> gather(ClusterId cluster, port::Look look = {});
  /// Call it after `gather`, so that replaying the catalog's log does not recreate the former replicas.
  Result<void> register_gathered() const;

 private:
  Result<void> choose_replica(Shard& shard, const std::vector<port::ReplicaName>& present,
                              bool is_recovery) const;
  std::string path_of(port::ReplicaName name) const;

  std::string directory_;
  port::Identity identity_;
  engine::ShardMap map_;
  std::vector<std::string> elsewhere_;
  /// In the order of `map_`.
  std::vector<Shard> shards_;
  /// No replica in the catalog or in the directory has ever had a higher id.
  ReplicaId last_replica_;
};

/// As in `shard 4 (queues jobs, mail) and shard 7 (no queues)`.
std::string text_of(const std::vector<MissingShard>& shards);

}  // namespace peerq::detail
