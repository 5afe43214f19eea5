#pragma once
// Writes the rows of a checkpoint into LMDB so that pages stay well filled.
//
// LMDB splits a full page in half, unless the new key goes at the end of the page: then the page stays full
// and a new one is started. The new rows of any queue but the last fall in the middle of a page, before the
// first rows of the next queue, so every page they produce would stay half empty. Therefore, when a *run*
// (the new keys between two existing ones) is long, the following rows on its page are removed, the run is
// appended to the page, and those rows are reinserted after it. The first rows of a run are buffered until it
// is known whether the run is long.
// **Source** docs/contributing/rationale.md, limits.

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "adapters/storage/integrity/bucket_checksum.hpp"
#include "adapters/storage/lmdb/lmdb_environment.hpp"
#include "adapters/storage/state/state_store.hpp"
#include "adapters/storage/state/state_tables.hpp"

namespace peerq::storage {

/// Must be destroyed before the transaction ends. **Thread** that of the write transaction.
class LmdbStateWriter final : public RowSink {
 public:
  /// `trees` are the tables' trees as of the last commit.
  LmdbStateWriter(ShardId shard, TableSet set, const StateTables& tables, const LmdbTransaction& transaction,
                  const LmdbEnvironment& environment, std::vector<PageTree> trees)
      : shard_(shard),
        set_(set),
        tables_(&tables),
        transaction_(transaction.get()),
        environment_(&environment),
        page_size_(environment.page_size()),
        trees_(std::move(trees)) {}

  Result<void> put(engine::TableId table, Bytes key, Bytes value, bool exists_below) override;
  Result<void> put_payload(MessageId id, Bytes payload, bool exists_below) override;
  Result<void> erase(engine::TableId table, Bytes key) override;
  ReadResult erase_payload(MessageId id) override;
  std::uint64_t removed_bytes() const noexcept override { return removed_bytes_; }

  /// Removes rows from the end of the table until at least `pages` pages are freed or it is empty. Returns
  /// the number of pages freed. Only for a set that is no longer read: bucket checksums are not updated.
  Result<std::uint64_t> collect(engine::TableId table, std::uint64_t pages);

  /// Ends the last run and writes the bucket checksums. Call it once, last. Returns the change of the root
  /// checksum (bucket_checksum.hpp).
  Result<std::uint64_t> finish();

 private:
  struct StoredRow {
    std::string key;
    std::string value;
  };

  /// Makes `table` the current table. Switching tables ends the current run.
  Result<void> use(engine::TableId table);
  Result<void> insert(Bytes key, Bytes value);
  Result<void> store_buffered();
  Result<void> begin_run(Bytes key);
  Result<void> end_run();
  /// Moves the rows that follow the run on the same page into `displaced_`.
  Result<void> displace_following();
  bool in_run(Bytes key) const;
  /// Checks the pages around `key`. Call it before LMDB touches them.
  ReadResult check(Bytes key);
  /// Checks the overflow header of a large value. Call it before LMDB frees the value's pages.
  ReadResult check_large(const MDB_val& key, const MDB_val& value) const;
  ReadResult erase_here(const MDB_val& key, const MDB_val& value);
  std::uint64_t pages_now() const noexcept;
  Result<void> store(Bytes key, Bytes value, unsigned flags);
  /// Stores a payload in parts under `key_` (payload_parts.hpp).
  Result<void> put_chain(Bytes payload);
  Result<void> write_bucket(Bytes bucket, const BucketChecksum& change);
  Result<BucketChecksum> find_bucket(Bytes bucket, bool& exists);
  Error failure(int code) const;
  Error missing() const;

  ShardId shard_;
  TableSet set_;
  const StateTables* tables_;
  MDB_txn* transaction_;
  const LmdbEnvironment* environment_;
  std::uint64_t page_size_;
  std::vector<PageTree> trees_;

  /// The current table, its handle and cursor, and the key range last checked in it.
  engine::TableId table_{};
  MDB_dbi handle_ = 0;
  LmdbCursor cursor_;
  PageRange seen_;

  /// Whether a run is open, and whether it is known to be long.
  bool running_ = false;
  bool long_ = false;
  /// The estimated size of the run's buffered rows, and the rows themselves.
  std::size_t run_bytes_ = 0;
  std::vector<StoredRow> buffered_;
  /// The existing key that follows the run; none at the end of the table.
  std::optional<std::string> following_key_;
  /// Existing rows that were removed to make way for a long run. `end_run` reinserts them.
  std::vector<StoredRow> displaced_;
  /// The changes that this transaction makes to the bucket checksums and to the root checksum.
  BucketChanges bucket_changes_;
  BucketChecksum root_checksum_;
  std::uint64_t removed_bytes_ = 0;
  /// Reused encoding buffers.
  std::string key_;
  std::string value_;
};

}  // namespace peerq::storage
