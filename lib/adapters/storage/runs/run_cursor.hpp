#pragma once
// Reads the entries of one run, or of several, in key order.
// **Thread** that of the snapshot. **Errors** moving a cursor throws engine::TablesFailure.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "adapters/storage/runs/run_format.hpp"
#include "adapters/storage/runs/sort_key.hpp"

namespace peerq::storage {

/// A position in one run. Its entry is valid until it moves.
class RunCursor {
 public:
  RunCursor() = default;
  RunCursor(RunCursor&&) = default;
  RunCursor& operator=(RunCursor&&) = default;

  /// Moves to the run's first entry whose key is at least `from`. The search begins at `segment`, so earlier
  /// segments must have only smaller keys.
  void seek(const StoredRuns& stored, std::uint64_t run, std::uint32_t segment, const SortKey& from);
  void advance();

  /// False at the end of the run. The methods below require an entry.
  bool has_entry() const noexcept { return has_entry_; }
  const RunEntry& entry() const noexcept { return entry_; }
  const SortKey& key() const noexcept { return key_; }

 private:
  /// Moves to the first entry of the first block at `from` or later (only later, if `after`).
  void load_block(const RunPartKey& from, bool after);
  void take_entry();

  StoredRuns stored_;
  /// The current block: the fields of its key, a copy of its entries, and those after the current one.
  std::uint64_t run_ = 0;
  std::uint32_t segment_ = 0;
  std::string last_;
  std::vector<char> block_;
  std::string_view remaining_;

  bool has_entry_ = false;
  RunEntry entry_;
  SortKey key_;
};

/// A position in the union of several runs. For each key it shows the newest entry, even a tombstone.
class MergingCursor {
 public:
  MergingCursor() = default;
  /// `cursors` are those of the runs, oldest first.
  explicit MergingCursor(std::vector<RunCursor> cursors);

  /// Null at the end. Valid until the cursor moves.
  const RunEntry* entry() const noexcept { return lowest_ != nullptr ? &lowest_->entry() : nullptr; }
  /// Moves past the current key. Returns the size of the entries passed, including the hidden ones.
  std::size_t advance();

 private:
  void find_lowest() noexcept;

  std::vector<RunCursor> cursors_;
  /// The newest cursor at the lowest key; null at the end.
  RunCursor* lowest_ = nullptr;
};

}  // namespace peerq::storage
