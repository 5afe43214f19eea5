#pragma once
// The stored form of sorted runs. They are ordinary rows of `runs_table`, so page checks, row checksums and
// bucket checksums cover them.
//
// A run is an immutable sequence of entries in key order. It is cut into *segments*, each with a filter
// (run_filter.hpp), and those into *blocks*. The *manifest* lists the runs of a table.
//
//   manifest   key | 0 | table 1 |                                     value: | next run 8 | run ... |
//   filter     key | 1 | table 1 | run 8 | segment 4 | last key of the segment ... |
//   block      key | 2 | table 1 | run 8 | segment 4 | last key of the block ... |     value: entries
//   entry      | key size 2 | row size 2, or ffff for a tombstone | key ... | row ... |
//   run        | id 8 | segments 4 | rows 8 | tombstones 8 | bytes 8 | inputs 4 | floor size 4 | floor ... |
//
// A segment has up to 2,520 entries, and a block about 1,000 bytes. A received snapshot is stored as one run
// per table.
// **Source** docs/contributing/storage.md, sorted runs.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "adapters/storage/runs/run_tables.hpp"
#include "adapters/storage/state/state_store.hpp"

namespace peerq::storage {

/// The first byte of a key in `runs_table`.
enum class RunPart : std::uint8_t { manifest = 0, filter = 1, block = 2 };

/// The key of a filter or block, split into its fields.
struct RunPartKey {
  /// The size of the fields before `last`. Keys that agree in them form one bucket.
  static constexpr std::size_t prefix_size = 14;

  RunPart part = RunPart::block;
  engine::TableId table{};
  std::uint64_t run = 0;
  std::uint32_t segment = 0;
  /// The greatest key that the filter or block covers.
  std::string_view last = {};

  std::string encode() const;
  /// None if `key` is too short. The result points into `key`.
  static std::optional<RunPartKey> decode(Bytes key) noexcept;
};

std::string manifest_key(engine::TableId table);

/// A row or a tombstone. It does not own its bytes.
struct RunEntry {
  std::string_view key;
  /// The encoded row, without a checksum; none for a tombstone, which hides the key in older runs.
  std::optional<std::string_view> row;

  /// The bytes that the entry takes in a block.
  std::size_t size() const noexcept { return header_size + key.size() + (row ? row->size() : 0); }
  void append_to(std::string& block) const;

  /// Removes the first entry from `block` and returns it; none if `block` does not begin with a whole entry.
  static std::optional<RunEntry> take(std::string_view& block) noexcept {
    if (block.size() < header_size) return std::nullopt;
    const auto byte = [&](std::size_t at) { return std::size_t{static_cast<unsigned char>(block[at])}; };
    const std::size_t key_size = byte(0) | byte(1) << 8U;
    const std::size_t row_size = byte(2) | byte(3) << 8U;
    const std::size_t size = header_size + key_size + (row_size == tombstone ? 0 : row_size);
    if (block.size() < size) return std::nullopt;
    RunEntry entry{{block.data() + header_size, key_size}, std::nullopt};
    if (row_size != tombstone) entry.row.emplace(block.data() + header_size + key_size, row_size);
    block.remove_prefix(size);
    return entry;
  }

  static constexpr std::size_t header_size = 4;
  /// The limit for `size`. The engine's limits on names and ids keep its rows far below it.
  static constexpr std::size_t size_max = 4'000;
  /// The row size that marks a tombstone.
  static constexpr std::size_t tombstone = 0xffff;
};

/// A run as the manifest describes it. The counts are of all that was written to the run, and do not fall
/// while a merge consumes it.
struct RunInfo {
  /// Unique within the table, and never reused.
  std::uint64_t id = 0;
  std::uint32_t segments = 0;
  std::uint64_t rows = 0;
  std::uint64_t tombstones = 0;
  /// The size of its entries.
  std::uint64_t bytes = 0;
  /// If not 0, this run is the output of an unfinished merge of that many runs directly before it.
  std::uint32_t inputs = 0;
  /// For an input of a merge: smaller keys have moved to the output, and must be ignored in this run.
  std::string floor = {};

  friend bool operator==(const RunInfo&, const RunInfo&) = default;
};

/// The runs of one table.
struct RunManifest {
  /// The id of the next run. It is 1 if and only if the manifest has never been stored.
  std::uint64_t next_id = 1;
  /// Oldest first. The newest run that has an entry for a key decides.
  std::vector<RunInfo> runs;

  std::string encode() const;
  /// None if the bytes are malformed or describe overlapping merges.
  static std::optional<RunManifest> decode(Bytes bytes);

  friend bool operator==(const RunManifest&, const RunManifest&) = default;
};

/// The runs of one table in a read snapshot, which must outlive it.
/// **Thread** that of the snapshot. **Errors** all methods throw engine::TablesFailure.
struct StoredRuns {
  Snapshot* snapshot = nullptr;
  ShardId shard;
  engine::TableId table{};

  /// Empty if the table has never had a run.
  RunManifest manifest() const;
  /// The first filter or block of the same run at `from` or later (only later, if `after`). The result is
  /// valid as long as the snapshot.
  std::optional<RunPartKey> next(const RunPartKey& from, bool after) const;
  /// The verified value of a filter or block that must exist. It is valid as long as the snapshot.
  Bytes read(const RunPartKey& key) const;
  /// Reports a run that contradicts its format or its manifest.
  [[noreturn]] void malformed() const;
};

}  // namespace peerq::storage
