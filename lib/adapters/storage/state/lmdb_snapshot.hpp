#pragma once
// A read snapshot of the state environment. It holds two LMDB read transactions of the same commit, one for
// a shard's strand and one for payload reads, because only one thread at a time may use a transaction.

#include <array>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "adapters/storage/integrity/bucket_verifier.hpp"
#include "adapters/storage/lmdb/lmdb_environment.hpp"
#include "adapters/storage/state/state_store.hpp"
#include "adapters/storage/state/state_tables.hpp"

namespace peerq::storage {

/// Keeps the environment open. **Thread** see Snapshot.
class LmdbSnapshot final : public Snapshot {
 public:
  static Result<std::shared_ptr<LmdbSnapshot>> open(std::shared_ptr<const LmdbEnvironment> environment,
                                                    TablesInUse tables,
                                                    std::shared_ptr<VerifiedBuckets> known);

  bool empty(ShardId shard, engine::TableId table) const noexcept override;
  std::optional<Bytes> get(ShardId shard, engine::TableId table, Bytes key) override;
  std::optional<Bytes> next(ShardId shard, engine::TableId table, Bytes from, bool after) override;
  Result<SharedBytes> payload(ShardId shard, MessageId id) override;
  std::uint64_t pages(ShardId shard, engine::TableId table) const noexcept override {
    const PageTree& tree = tree_of(shard, table);
    return tree.leaf_pages + tree.overflow_pages;
  }
  std::uint64_t pages_per_row(ShardId shard, engine::TableId table) const noexcept override;

 private:
  LmdbSnapshot(std::shared_ptr<const LmdbEnvironment> environment, TablesInUse tables, LmdbTransaction core,
               LmdbTransaction payload_reader, std::vector<PageTree> trees,
               std::shared_ptr<VerifiedBuckets> known);
  const PageTree& tree_of(ShardId shard, engine::TableId table) const noexcept;
  MDB_cursor* cursor(MDB_dbi handle);
  /// Checks the pages around `key`. Call it before LMDB searches for the key.
  void check(ShardId shard, engine::TableId table, Bytes key);
  Result<void> check_payload(MDB_dbi handle, Bytes key);
  Result<SharedBytes> read_payload(ShardId shard, MDB_dbi handle, Bytes key);
  Result<SharedBytes> read_parts(ShardId shard, MDB_dbi handle, Bytes key, MDB_val found, MDB_val value);

  std::shared_ptr<const LmdbEnvironment> environment_;
  TablesInUse tables_;
  /// The transaction for everything except payloads.
  LmdbTransaction core_;
  /// These three are indexed by table handle.
  std::array<LmdbCursor, StateTables::tables_max> cursors_;
  std::vector<PageTree> trees_;
  std::array<PageRange, StateTables::tables_max> seen_;
  BucketVerifier verifier_;

  /// Guards the members below, which serve payload reads.
  std::mutex payload_mutex_;
  LmdbTransaction payload_reader_;
  LmdbCursor payload_cursor_;
  /// The table on which the cursor is open; 0 if none.
  MDB_dbi payload_table_ = 0;
  PageRange payload_seen_;
};

}  // namespace peerq::storage
