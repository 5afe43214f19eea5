#pragma once
// Buffers the verified rows of an incoming snapshot until they are written.

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "adapters/storage/runs/run_builder.hpp"
#include "adapters/storage/snapshot/snapshot_chunk.hpp"
#include "adapters/storage/state/state_store.hpp"

namespace peerq::storage {

/// For each of `tables_in_runs`, the one run that holds its rows received so far.
using ReceivedRuns = std::array<RunInfo, tables_in_runs.size()>;

/// **Thread** one at a time.
class ReceivedRows final : public RowSource {
 public:
  ReceivedRows(ShardId shard, std::size_t page_size)
      : shard_(shard), page_size_(page_size), run_changes_(shard) {}

  /// The rows of one table must come in key order.
  void add(ChunkRow row);
  /// Returns false if there is a payload with this id already.
  bool add_payload(MessageId id, std::string payload);

  /// Appends the rows of the tables that are stored in runs to `runs`. Call it once, before `write_to`.
  void append_to(ReceivedRuns& runs);

  /// Estimated bytes of memory.
  std::size_t memory() const noexcept { return bytes_ + count_ * sizeof(ChunkRow); }

  Result<void> write_to(RowSink& sink) const override;
  std::uint64_t write_size() const override;

 private:
  ShardId shard_;
  std::size_t page_size_;
  /// Keys and rows in their stored form. Rows have their checksums, unless they go into a run.
  std::map<engine::TableId, std::vector<ChunkRow>> tables_;
  std::map<MessageId, std::string> payloads_;
  /// The stored form of the rows that `append_to` took from `tables_`.
  RunChanges run_changes_;
  /// The size and number of all buffered rows and payloads.
  std::size_t bytes_ = 0;
  std::size_t count_ = 0;
};

}  // namespace peerq::storage
