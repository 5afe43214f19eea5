#pragma once
// The log as the journal and the LMDB log hold it together. For each shard, the LMDB log has the older
// records and the journal the newer ones. The index keeps the places of the latter in memory, but not their
// bodies: 40 bytes for each record.

#include <algorithm>
#include <array>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "adapters/storage/journal/journal_frame.hpp"
#include "adapters/storage/state/table_set.hpp"
#include "peerq/port/log.hpp"

namespace peerq::storage {

/// The state of the LMDB log alone, by shard.
using StoredStates = std::array<port::ShardLogState, durable_shards>;

/// All shards must be durable ones. **Thread** one at a time.
class JournalIndex {
 public:
  /// An index of an empty journal. `page_size` is that of the LMDB log.
  JournalIndex(const StoredStates& stored, std::uint64_t page_size);

  /// Adds a frame. Returns false if its records do not follow the journal's earlier ones.
  ///
  /// A move stores the newest snapshot in the LMDB log and skips obsolete records. During recovery the LMDB
  /// log may therefore not match the first frames; see `is_contiguous`.
  bool apply(const FrameContents& frame);
  /// Whether the journal's records continue those of the LMDB log. It must hold after the last frame.
  bool is_contiguous() const noexcept;

  /// Whether the writes may go to the journal. Two kinds may not, so that the LMDB log alone is always right
  /// about them: a truncation of its own records, and a snapshot that selects another set of tables.
  /// Asserts that the records continue the log.
  bool accepts(const std::vector<port::LogWrite>& writes) const;

  port::ShardLogState state(ShardId shard) const;
  /// The shard's records in the journal that are neither trimmed nor truncated, with consecutive indexes.
  const std::deque<RecordPlace>& records(ShardId shard) const noexcept {
    return shards_[shard.value].records;
  }
  /// The sequence number of the oldest frame that holds such a record.
  std::optional<std::uint64_t> oldest_sequence() const noexcept;
  /// The number and the total size of these records.
  std::uint64_t record_count() const noexcept;
  std::uint64_t record_bytes() const noexcept { return record_bytes_; }
  /// An upper bound of the space that they will take in the LMDB log, and the same for further writes.
  std::uint64_t lmdb_bytes() const noexcept { return lmdb_bytes_; }
  std::uint64_t lmdb_bytes(const std::vector<port::LogWrite>& writes) const noexcept;

  /// Whether a trim that only the journal holds covers records in the LMDB log.
  bool has_pending_trim() const noexcept;
  /// The write that brings the shard's hard state and snapshot in the LMDB log up to date.
  port::LogWrite metadata_write(ShardId shard) const;
  /// Takes note of a move, and forgets the records that the LMDB log now has.
  void moved(const StoredStates& stored);

 private:
  struct Shard {
    port::ShardLogState stored;
    /// The newest values, whether they are in the journal or in the LMDB log.
    port::HardState hard;
    port::SnapshotMeta snapshot;
    std::deque<RecordPlace> records;

    /// The index that precedes the journal's records.
    LogIndex base() const noexcept { return std::max(stored.last, snapshot.index); }
    LogIndex last() const noexcept { return records.empty() ? base() : records.back().index; }
  };

  void subtract(const RecordPlace& record) noexcept;
  void drop_up_to(Shard& shard, LogIndex last) noexcept;

  std::array<Shard, durable_shards> shards_;
  std::uint64_t page_size_;
  std::uint64_t record_bytes_ = 0;
  std::uint64_t lmdb_bytes_ = 0;
};

}  // namespace peerq::storage
