#pragma once
// Reads a table that is stored in runs (run_tables.hpp), including the rows left in its B-tree.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "adapters/storage/runs/run_cursor.hpp"
#include "adapters/storage/runs/run_filter.hpp"
#include "adapters/storage/runs/run_format.hpp"

namespace peerq::storage {

/// It keeps only the last key of each segment in memory, and loads these on first use. A view that it returns
/// is valid until the next call.
/// **Thread** that of the snapshot. **Errors** `get` and `next` throw engine::TablesFailure.
class RunReader {
 public:
  RunReader(ShardId shard, engine::TableId table) noexcept : stored_{nullptr, shard, table} {}

  /// Reads from `snapshot` from now on. It must be of the same table set as the previous one, and not older.
  void attach(Snapshot& snapshot) noexcept;

  /// The verified, encoded row for `key`.
  std::optional<Bytes> get(Bytes key);
  /// The first key that is at least `from` (greater, if `after`). `from` must not be a view from this reader.
  std::optional<Bytes> next(Bytes from, bool after);

 private:
  struct Segment {
    /// Its greatest key, and the numbers of that key's SortKey.
    std::uint64_t high = 0;
    std::uint64_t low = 0;
    std::string last;
    std::uint32_t number = 0;
    /// Points into the current snapshot; not valid until first used.
    RunFilter filter = {};
  };
  struct Run {
    RunInfo info;
    /// In key order. Those below `info.floor` may no longer be stored.
    std::vector<Segment> segments;
  };
  /// The one segment of a run that may have the key being searched.
  struct Candidate {
    std::uint64_t run = 0;
    const Segment* segment = nullptr;
  };

  /// Reads the manifest, and the last keys of the segments that are new since the previous snapshot.
  void load();
  void load_segments(Run& run) const;
  /// The run's first segment whose last key is at least `key`, or null.
  static Segment* segment_for(Run& run, const SortKey& key) noexcept;
  /// The newest entry for the key in any run, or null.
  const RunEntry* find_entry(const SortKey& key);
  void seek(const SortKey& from);

  StoredRuns stored_;
  /// Whether `runs_` describes the current snapshot.
  bool is_loaded_ = false;
  /// Oldest first.
  std::vector<Run> runs_;
  /// Reused by `find_entry`.
  std::vector<Candidate> candidates_;
  RunCursor lookup_;
  /// Where the last `next` ended in the runs, so that a scan does not search every run for every key. If
  /// `scan_from_` is set, `scan_` is at the first row at or after that key.
  MergingCursor scan_;
  std::optional<std::string> scan_from_;
};

}  // namespace peerq::storage
