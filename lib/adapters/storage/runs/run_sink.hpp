#pragma once
// Turns a checkpoint's changes to each table of run_tables.hpp into a new run.

#include <cstdint>
#include <optional>

#include "storage/runs/run_builder.hpp"

namespace peerq::storage {

/// Collects the changes that belong in runs, and passes the others on to another sink.
/// **Errors** also throws engine::TablesFailure. **Thread** one at a time.
class RunSink final : public RowSink {
 public:
  /// `before` is the state that the changes apply to.
  RunSink(ShardId shard, Snapshot& before, RowSink& target) noexcept
      : stored_{&before, shard, {}}, target_(&target), changes_(shard) {}

  Result<void> put(engine::TableId table, Bytes key, Bytes value, bool exists_below) override;
  Result<void> erase(engine::TableId table, Bytes key) override;
  Result<void> put_payload(MessageId id, Bytes payload, bool exists_below) override {
    return target_->put_payload(id, payload, exists_below);
  }
  Result<void> erase_payload(MessageId id) override { return target_->erase_payload(id); }

  /// Writes the new runs. Call it once, last.
  Result<void> finish();
  /// The size of their entries.
  std::uint64_t bytes() const noexcept { return bytes_; }

 private:
  bool is_in_tree(engine::TableId table, Bytes key) const;
  void add(engine::TableId table, const RunEntry& entry);
  void end_run();

  /// The table whose run is being built, its manifest with that run last, and the run's builder.
  StoredRuns stored_;
  RunManifest manifest_;
  std::optional<RunBuilder> builder_;
  RowSink* target_;
  RunChanges changes_;
  std::uint64_t bytes_ = 0;
};

}  // namespace peerq::storage
