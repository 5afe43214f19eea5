#pragma once
// Writes a checkpoint's rows into LMDB so that pages stay well filled.
//
// LMDB splits a full page in half, except when the new key goes to the page's end: then the page stays full
// and a new one is begun. New rows of a queue that is not the last one fall in the middle of a page, before
// the next queue's first rows: every page behind them would stay half empty. So when a *run* of new keys
// between two existing ones is long, the rows behind it that share its page are taken out, the run goes to
// the page's end, and they are put back behind it. The first rows of a run wait until it is known whether it
// is long. **Source** docs/decisions.md, D17.

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "storage/integrity/bucket_checksum.hpp"
#include "storage/lmdb/lmdb_environment.hpp"
#include "storage/state/state_store.hpp"
#include "storage/state/state_tables.hpp"

namespace peerq::storage {

/// **Thread** the write transaction's. Must be gone before the transaction ends.
class LmdbStateWriter final : public RowSink {
 public:
  /// `trees` is what the last commit left.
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
  Result<void> erase_payload(MessageId id) override;

  /// Takes rows from the table's end until it has `pages` fewer, or none is left; how many fewer it has. Of a
  /// set that nobody reads any more: the sums of buckets do not follow.
  Result<std::uint64_t> collect(engine::TableId table, std::uint64_t pages);

  /// Ends the last run and writes the sums. To be called once, at the end. How the sum over all sums changed.
  Result<std::uint64_t> finish();

 private:
  struct StoredRow {
    std::string key;
    std::string value;
  };

  Result<void> use(engine::TableId table);
  Result<void> insert(Bytes key, Bytes value);
  Result<void> store_buffered();
  Result<void> begin_run(Bytes key);
  Result<void> end_run();
  /// Takes out the rows behind the run that lie on its last page.
  Result<void> displace_following();
  bool in_run(Bytes key) const;
  /// Before LMDB touches the pages around the key.
  Result<void> check(Bytes key);
  /// Before LMDB frees the pages of a large value.
  Result<void> check_large(const MDB_val& key, const MDB_val& value) const;
  Result<void> erase_here(const MDB_val& key, const MDB_val& value);
  std::uint64_t pages_now() const noexcept;
  Result<void> store(Bytes key, Bytes value, unsigned flags);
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

  engine::TableId table_{};
  MDB_dbi handle_ = 0;
  LmdbCursor cursor_;
  PageRange seen_;

  /// New keys between two neighbours of the table.
  bool running_ = false;
  bool long_ = false;
  std::size_t run_bytes_ = 0;
  std::vector<StoredRow> buffered_;
  /// The existing key behind the run; none at the table's end.
  std::optional<std::string> following_key_;
  std::vector<StoredRow> displaced_;
  BucketChanges bucket_changes_;
  BucketChecksum root_checksum_;
  std::string key_;
  std::string value_;
};

}  // namespace peerq::storage
