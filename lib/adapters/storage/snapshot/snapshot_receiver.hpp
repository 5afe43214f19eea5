#pragma once
// Receives a snapshot from another peer into a shard's staging tables. Rows are buffered and written every
// few MiB, so memory use does not depend on the size of the snapshot.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "adapters/storage/snapshot/received_rows.hpp"
#include "adapters/storage/snapshot/snapshot_chunk.hpp"
#include "adapters/storage/state/state_store.hpp"
#include "peerq/port/store.hpp"

namespace peerq::storage {

/// Checks the chunks of an incoming snapshot (snapshot_stream.hpp) and extracts their rows.
/// Takes the chunks of one stream in order. It must not be used after an error. **Thread** one at a time.
class SnapshotDecoder {
 public:
  explicit SnapshotDecoder(ShardId shard, std::uint32_t newest_format = newest_directory_format)
      : newest_format_(newest_format) {
    expected_.shard = shard;
  }

  /// Adds the chunk's rows to `out`. **Errors** corrupt: the chunk is damaged, belongs to another shard or
  /// stream, or is out of order; version_mismatch: its format, a table or a row is newer.
  Result<void> put(Bytes chunk, ReceivedRows& out);

  /// The directory format that the rows need; known once a chunk has been accepted.
  std::uint32_t store_format() const noexcept { return expected_.store_format(); }

  /// The shard row; set once the last chunk has been accepted.
  const std::optional<engine::ShardRow>& complete() const noexcept { return shard_row_; }

 private:
  Result<void> check(const ChunkHeader& header);
  Result<void> put_row(ChunkRow row, ReceivedRows& out);
  Result<void> put_shard_row(ChunkRow row, ReceivedRows& out);
  Result<void> put_payload(ChunkRow row, ReceivedRows& out);

  std::uint32_t newest_format_;
  ChunkHeader expected_;
  std::uint64_t next_number_ = 0;
  /// The table and key of the last row, and all tables seen so far.
  engine::TableId table_{};
  std::string key_;
  std::set<engine::TableId> seen_;
  /// The payload that must come next.
  std::optional<MessageId> awaited_payload_;
  std::optional<engine::ShardRow> shard_row_;
};

/// **Thread** see port::StateReceiver.
class SnapshotReceiver final : public port::StateReceiver {
 public:
  struct Options {
    ShardId shard;
    /// The generation that the state has once it is installed.
    std::uint64_t generation = 1;
    /// Buffered rows are written when they reach this size.
    std::size_t write_bytes = std::size_t{4} << 20;
    /// The page size of the state file.
    std::size_t page_size = 4096;
    /// While this is alive, the staging tables are reserved for this receiver.
    std::shared_ptr<void> claim = {};
  };

  /// The shard's staging tables must be empty. `store` must outlive the receiver.
  SnapshotReceiver(Options options, StagingStateStore& store);

  Result<void> put(Bytes chunk) override;
  Result<port::SnapshotMeta> finish() override;

 private:
  Result<void> take(Bytes chunk);

  Options options_;
  StagingStateStore* store_;
  ReceivedRows rows_;
  ReceivedRuns runs_;
  SnapshotDecoder decoder_;
  /// The first error. Once it is set, every call returns it.
  Error failed_;
};

}  // namespace peerq::storage
