#include "storage/state/write_checkpoint.hpp"

#include <utility>

#include "peerq/engine/rows/tables.hpp"
#include "storage/runs/run_sink.hpp"
#include "storage/state/erasing_sink.hpp"

namespace peerq::storage {

namespace {

/// The rows of a checkpoint as they are stored.
class CheckpointRows final : public RowSource {
 public:
  CheckpointRows(ShardId shard, Snapshot& before, const RowSource& rows, bool defers_erases) noexcept
      : shard_(shard), before_(&before), rows_(&rows), defers_erases_(defers_erases) {}

  Result<void> write_to(RowSink& sink) const override {
    try {
      ErasingSink erasing(shard_, *before_, sink, defers_erases_);
      RunSink runs(shard_, *before_, erasing);
      if (auto written = rows_->write_to(runs); !written) return written;
      if (auto written = runs.finish(); !written) return written;
      run_bytes_ = runs.bytes();
      return erasing.finish();
    } catch (const engine::TablesFailure& failure) {
      return failure.error;
    }
  }
  std::uint64_t write_size() const override { return rows_->write_size(); }

  /// The size of the entries that `write_to` has added to runs.
  std::uint64_t run_bytes() const noexcept { return run_bytes_; }

 private:
  ShardId shard_;
  Snapshot* before_;
  const RowSource* rows_;
  bool defers_erases_;
  mutable std::uint64_t run_bytes_ = 0;
};

}  // namespace

Result<std::uint64_t> write_checkpoint(StateStore& store, ShardId shard, const RowSource& rows,
                                       bool defers_erases) {
  const auto before = store.pin();
  if (!before) return before.error();
  const CheckpointRows stored(shard, **before, rows, defers_erases);
  if (auto written = store.write(shard, stored); !written) return std::move(written).error();
  return stored.run_bytes();
}

}  // namespace peerq::storage
