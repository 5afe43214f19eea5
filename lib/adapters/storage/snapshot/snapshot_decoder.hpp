#pragma once
// Checks the chunks of an incoming snapshot (snapshot_stream.hpp) and extracts their rows.

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "storage/snapshot/received_rows.hpp"
#include "storage/snapshot/snapshot_chunk.hpp"

namespace peerq::storage {

/// Takes the chunks of one stream in order. It must not be used after an error. **Thread** one at a time.
class SnapshotDecoder {
 public:
  explicit SnapshotDecoder(ShardId shard) { expected_.shard = shard; }

  /// Adds the chunk's rows to `out`. **Errors** corrupt: the chunk is damaged, belongs to another shard or
  /// stream, is out of order, or has a row that fits no table; version_mismatch.
  Result<void> put(Bytes chunk, ReceivedRows& out);

  /// The shard row; set once the last chunk has been accepted.
  const std::optional<engine::ShardRow>& complete() const noexcept { return shard_row_; }

 private:
  Result<void> check(const ChunkHeader& header);
  Result<void> put_row(ChunkRow row, ReceivedRows& out);
  Result<void> put_shard_row(ChunkRow row, ReceivedRows& out);
  Result<void> put_payload(ChunkRow row, ReceivedRows& out);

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

}  // namespace peerq::storage
