#pragma once
// Verifies the rows of a read snapshot against their bucket checksums. Once per bucket after opening the
// environment is enough, because this process made all later writes.
// **Source** bucket_checksum.hpp.

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_set>
#include <vector>

#include "adapters/storage/integrity/bucket_checksum.hpp"
#include "adapters/storage/lmdb/lmdb_environment.hpp"
#include "adapters/storage/state/state_tables.hpp"

namespace peerq::storage {

/// The buckets that have matched their checksums. **Thread** that of the snapshots that share it.
class VerifiedBuckets {
 public:
  bool contains(const std::string& bucket) const { return known_.contains(bucket); }
  /// Clears the set when it is full; verifying a bucket again is cheap.
  void add(const std::string& bucket) {
    if (known_.size() >= buckets_max) known_.clear();
    known_.insert(bucket);
  }

 private:
  /// Per shard. Only the two durable shards of queues are likely to reach it.
  static constexpr std::size_t buckets_max = 32'768;
  std::unordered_set<std::string> known_;
};

/// Verifies the buckets of one snapshot.
/// **Thread** that of the snapshot.
/// **Errors** all methods throw engine::TablesFailure: corrupt, node_failed.
class BucketVerifier {
 public:
  /// The referenced arguments must outlive it. `trees` must be those that `transaction` sees.
  BucketVerifier(const LmdbEnvironment& environment, const TablesInUse& tables,
                 const LmdbTransaction& transaction, const std::vector<PageTree>& trees,
                 std::shared_ptr<VerifiedBuckets> known)
      : environment_(&environment),
        tables_(&tables),
        transaction_(transaction.get()),
        trees_(&trees),
        known_(std::move(known)) {}

  /// Verifies the buckets needed to trust a search result: that the first key at or after `from` is `found`,
  /// or that there is none.
  void verify_search(ShardId shard, engine::TableId table, Bytes from, std::optional<Bytes> found);

 private:
  /// A cursor, and the key range whose pages were last checked for it.
  struct Position {
    LmdbCursor cursor;
    PageRange seen;
  };

  void verify_gap(ShardId shard, engine::TableId table, bool to_the_end);
  /// Verifies the bucket unless it is verified already.
  void verify_bucket(ShardId shard, const std::string& bucket);
  BucketChecksum compute_checksum(ShardId shard, engine::TableId table, Bytes prefix);
  BucketChecksum read_checksum(ShardId shard, const std::string& bucket);
  /// Checks the pages around `key`, then moves the cursor. Returns false if there is no such row.
  bool move(ShardId shard, engine::TableId table, Position& place, MDB_val& key, MDB_val& value,
            MDB_cursor_op how);

  const LmdbEnvironment* environment_;
  const TablesInUse* tables_;
  MDB_txn* transaction_;
  const std::vector<PageTree>* trees_;
  std::shared_ptr<VerifiedBuckets> known_;
  /// By table handle: the bucket that was verified last.
  std::array<std::string, StateTables::tables_max> latest_;
  /// The first and last bucket of the range being verified.
  std::string first_;
  std::string last_;
  /// A reused buffer for keys of VerifiedBuckets: shard and table set, then the bucket key.
  std::string name_;
};

}  // namespace peerq::storage
