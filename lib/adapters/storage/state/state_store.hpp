#pragma once
// The interface below the delta tables: it stores checkpoints and returns rows as bytes, by shard, table and
// key. Implementations: LmdbState, and the test kit's SimState, which loses whatever was not written.

#include <array>
#include <cstdint>
#include <memory>
#include <optional>

#include "adapters/storage/lmdb/read_result.hpp"
#include "adapters/storage/state/payload_remover.hpp"
#include "adapters/storage/state/table_set.hpp"
#include "adapters/storage/store_format.hpp"
#include "peerq/base/bytes.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::storage {

/// A read snapshot: the tables of all shards at one point in time.
///
/// **Thread** `payload` from any thread, one at a time, concurrently with the other methods; those on the
/// strand of the shard that owns it. It may be destroyed on any thread.
/// **Errors** `get` and `next` throw engine::TablesFailure if the disk cannot be read.
class Snapshot {
 public:
  virtual ~Snapshot() = default;

  /// Whether the table has no rows, so that a search can be skipped.
  virtual bool empty(ShardId shard, engine::TableId table) const noexcept = 0;
  /// The stored row for `key`, including its checksum. The view is valid as long as the snapshot.
  virtual std::optional<Bytes> get(ShardId shard, engine::TableId table, Bytes key) = 0;
  /// The first key that is at least `from` (greater, if `after`). The view is valid as long as the
  /// snapshot.
  virtual std::optional<Bytes> next(ShardId shard, engine::TableId table, Bytes from, bool after) = 0;
  /// Returns a verified copy of a payload. **Errors** corrupt, node_failed.
  virtual Result<SharedBytes> payload(ShardId shard, MessageId id) = 0;
  /// The number of pages that hold the table's rows.
  virtual std::uint64_t pages(ShardId shard, engine::TableId table) const noexcept = 0;
  /// The average pages per row, times 1,024. Used to estimate the cost of a change.
  virtual std::uint64_t pages_per_row(ShardId shard, engine::TableId table) const noexcept = 0;
};

/// Receives the rows of a checkpoint, table by table. Keys ascend until another table begins.
class RowSink {
 public:
  virtual ~RowSink() = default;
  /// `value` includes its checksum. If `exists_below`, the table has a row with this key, which is replaced.
  virtual Result<void> put(engine::TableId table, Bytes key, Bytes value, bool exists_below) = 0;
  virtual Result<void> put_payload(MessageId id, Bytes payload, bool exists_below) = 0;
  /// The table must have a row with this key.
  virtual Result<void> erase(engine::TableId table, Bytes key) = 0;
  virtual ReadResult erase_payload(MessageId id) = 0;
  /// The size of the payloads that it has removed. Only a sink that stores the rows itself counts them.
  virtual std::uint64_t removed_bytes() const noexcept { return 0; }
};

/// The rows that a checkpoint writes.
class RowSource {
 public:
  virtual ~RowSource() = default;
  /// Passes all rows to `sink`. Stops at the first error.
  virtual Result<void> write_to(RowSink& sink) const = 0;
  /// Estimates the bytes that writing the rows takes.
  virtual std::uint64_t write_size() const = 0;
};

/// The on-disk tables of all shards.
class StateStore {
 public:
  virtual ~StateStore() = default;

  /// Writes a checkpoint of one shard in one transaction.
  /// **Durable** on return.
  /// **Errors** storage_full: nothing was changed; corrupt; node_failed.
  /// **Thread** the checkpoint executor queue.
  virtual Result<void> write(ShardId shard, const RowSource& rows) = 0;

  /// The snapshot that a durable shard reads. The shard must have been refreshed at least once.
  /// **Thread** the shard's strand.
  virtual const std::shared_ptr<Snapshot>& snapshot(ShardId shard) const noexcept = 0;

  // `refresh` and `pin` must not be called while a write is in progress.

  /// Moves the shard to a snapshot of the last commit. Until all shards have left a commit, the pages that
  /// later commits free cannot be reused.
  /// **Errors** corrupt, node_failed.
  /// **Thread** the shard's strand, concurrently with the reads and refreshes of other shards.
  virtual Result<void> refresh(ShardId shard) = 0;

  /// A separate snapshot of the last commit, for use outside the strand by one thread at a time.
  /// **Errors** node_failed.
  /// **Thread** any.
  virtual Result<std::shared_ptr<Snapshot>> pin() = 0;

  /// The format that the rows need. The store's log shares it. **Thread** any.
  StoreFormat& format() noexcept { return format_; }
  PayloadRemover& remover(ShardId shard) noexcept { return removers_[shard.value]; }

 private:
  StoreFormat format_;
  std::array<PayloadRemover, durable_shards> removers_;
};

/// A state store that also has a staging set of tables for each shard (table_set.hpp).
class StagingStateStore : public StateStore {
 public:
  /// Adds rows to the staging set, as `write` does to the set in use.
  /// **Errors** storage_full: nothing was changed, and the remaining space is kept for the sets in use;
  /// corrupt; node_failed.
  /// **Thread** the checkpoint executor queue.
  virtual Result<void> write_staging(ShardId shard, const RowSource& rows) = 0;

  /// Removes some of the rows of the staging set, in one short transaction.
  /// **Errors** those of `write`.
  /// **Thread** the checkpoint executor queue.
  virtual Result<void> collect_staging(ShardId shard) = 0;

  /// Whether the staging set still has to be emptied before it can receive a snapshot. **Thread** any.
  virtual bool has_staging_rows(ShardId shard) const noexcept = 0;

  /// Exchanges the staging set and the set in use. The shard sees the change after its next `refresh`.
  /// **Thread** the shard's strand, while no write of this shard is in progress.
  virtual void swap_sets(ShardId shard) noexcept = 0;
};

}  // namespace peerq::storage
