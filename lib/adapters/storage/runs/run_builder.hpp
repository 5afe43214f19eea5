#pragma once
// Turns entries in key order into the blocks and filters of a run (run_format.hpp).

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "adapters/storage/runs/run_format.hpp"

namespace peerq::storage {

/// The changes that one transaction makes to `runs_table`. **Thread** one at a time.
class RunChanges final : public RowSource {
 public:
  explicit RunChanges(ShardId shard) noexcept : shard_(shard) {}

  /// Adds a filter or block. `value` is without a checksum.
  void insert(const RunPartKey& key, std::string value);
  void erase(const RunPartKey& key);
  /// `replaces` says whether the table has a stored manifest.
  void put_manifest(engine::TableId table, const RunManifest& manifest, bool replaces);

  Result<void> write_to(RowSink& sink) const override;
  std::uint64_t write_size() const override;

 private:
  struct Change {
    /// With its checksum; none to erase the row.
    std::optional<std::string> value;
    bool replaces = false;
  };

  void put(std::string key, std::string value, bool replaces);

  ShardId shard_;
  std::map<std::string, Change> changes_;
  /// The size of the keys and values that are written.
  std::uint64_t bytes_ = 0;
};

/// Appends segments to a new or unfinished run. **Thread** one at a time.
class RunBuilder {
 public:
  /// Keeps the counts of `run` up to date. Both references must outlive the builder.
  RunBuilder(engine::TableId table, RunInfo& run, RunChanges& changes) noexcept
      : table_(table), run_(&run), changes_(&changes) {}

  /// The key must be greater than all keys of the run so far.
  void add(const RunEntry& entry);
  /// Completes the current segment, if it has an entry. Call it after the last `add`.
  void end_segment();

 private:
  void end_block();

  engine::TableId table_;
  RunInfo* run_;
  RunChanges* changes_;
  /// The entries of the current block, and the offset and size of the last key in it.
  std::string block_;
  std::size_t last_key_offset_ = 0;
  std::size_t last_key_size_ = 0;
  /// The filter hashes of the keys of the current segment.
  std::vector<std::uint64_t> hashes_;
};

}  // namespace peerq::storage
