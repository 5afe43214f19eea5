#include "adapters/storage/state/write_checkpoint.hpp"

#include <cstdint>
#include <optional>
#include <utility>

#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/runs/run_builder.hpp"
#include "adapters/storage/state/erasing_sink.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::storage {

namespace {

/// Turns a checkpoint's changes to each table of run_tables.hpp into a new run.
///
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
  ReadResult erase_payload(MessageId id) override { return target_->erase_payload(id); }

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

Result<void> RunSink::put(engine::TableId table, Bytes key, Bytes value, bool exists_below) {
  if (!is_in_runs(table) || (exists_below && is_in_tree(table, key))) {
    return target_->put(table, key, value, exists_below);
  }
  add(table, {as_text(key), as_text(value.first(value.size() - row_checksum_size))});
  return {};
}

Result<void> RunSink::erase(engine::TableId table, Bytes key) {
  if (!is_in_runs(table) || is_in_tree(table, key)) return target_->erase(table, key);
  add(table, {as_text(key), std::nullopt});
  return {};
}

Result<void> RunSink::finish() {
  end_run();
  return changes_.write_to(*target_);
}

bool RunSink::is_in_tree(engine::TableId table, Bytes key) const {
  return stored_.snapshot->get(stored_.shard, table, key).has_value();
}

void RunSink::add(engine::TableId table, const RunEntry& entry) {
  if (table != stored_.table) {
    end_run();
    stored_.table = table;
    manifest_ = stored_.manifest();
    builder_.emplace(table, manifest_.runs.emplace_back(RunInfo{.id = manifest_.next_id++}), changes_);
  }
  builder_->add(entry);
  bytes_ += entry.size();
}

void RunSink::end_run() {
  if (!builder_) return;
  builder_->end_segment();
  changes_.put_manifest(stored_.table, manifest_, manifest_.runs.back().id > 1);
  builder_.reset();
}

/// The rows of a checkpoint as they are stored.
class CheckpointRows final : public RowSource {
 public:
  CheckpointRows(ShardId shard, Snapshot& before, const RowSource& rows, bool defers_erases) noexcept
      : shard_(shard), before_(&before), rows_(&rows), defers_erases_(defers_erases) {}

  Result<void> write_to(RowSink& sink) const override {
    try {
      ErasingSink erasing(shard_, *before_, sink, defers_erases_, checkpoint_removal_bytes);
      RunSink runs(shard_, *before_, erasing);
      if (auto written = rows_->write_to(runs); !written) return written;
      if (auto written = runs.finish(); !written) return written;
      run_bytes_ = runs.bytes();
      auto finished = erasing.finish();
      leaves_payloads_ = erasing.leaves_payloads();
      return finished;
    } catch (const engine::TablesFailure& failure) {
      return failure.error;
    }
  }
  std::uint64_t write_size() const override { return rows_->write_size(); }

  /// The size of the entries that `write_to` has added to runs.
  std::uint64_t run_bytes() const noexcept { return run_bytes_; }
  bool leaves_payloads() const noexcept { return leaves_payloads_; }

 private:
  ShardId shard_;
  Snapshot* before_;
  const RowSource* rows_;
  bool defers_erases_;
  mutable std::uint64_t run_bytes_ = 0;
  mutable bool leaves_payloads_ = false;
};

}  // namespace

Result<std::uint64_t> write_checkpoint(StateStore& store, ShardId shard, const RowSource& rows,
                                       bool defers_erases) {
  PayloadRemover& remover = store.remover(shard);
  if (remover.damage != errc::ok) return remover.damage;
  const auto before = store.pin();
  if (!before) return before.error();
  const CheckpointRows stored(shard, **before, rows, defers_erases);
  if (auto written = store.write(shard, stored); !written) return std::move(written).error();
  if (stored.leaves_payloads()) remover.begin_pass();
  return stored.run_bytes();
}

}  // namespace peerq::storage
