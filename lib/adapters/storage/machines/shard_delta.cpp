#include "adapters/storage/machines/shard_delta.hpp"

#include "adapters/storage/runs/run_merge.hpp"
#include "adapters/storage/snapshot/snapshot_stream.hpp"
#include "adapters/storage/state/write_checkpoint.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::storage {

namespace {

using engine::ShardRow;

/// The number of entries between two polls of the available disk space.
constexpr std::uint32_t disk_poll_interval = 1024;

/// A delta level as the rows of a checkpoint. **Ownership** the level must outlive it and must not change.
class LevelRows final : public RowSource {
 public:
  LevelRows(ShardId shard, const DeltaLevel& level, std::uint64_t write_size)
      : shard_(shard), level_(&level), write_size_(write_size) {}

  /// The `payload_pages_per_row` of DeltaLevel::dirty_pages that counts a whole page for each payload, as a
  /// safe estimate of the space needed.
  static constexpr std::uint64_t whole_pages = 1024;

  Result<void> write_to(RowSink& sink) const override { return level_->write_to(shard_, sink); }
  std::uint64_t write_size() const override { return write_size_; }

 private:
  ShardId shard_;
  const DeltaLevel* level_;
  std::uint64_t write_size_;
};

}  // namespace

ShardDelta::ShardDelta(ShardId shard, StateStore& store, DeltaBudget& budget)
    : shard_(shard),
      store_(&store),
      budget_(&budget),
      tables_(DiskBase(shard, store), shard != interval_shard) {}

Result<void> ShardDelta::open() {
  // After a snapshot is installed, the budget still holds the figures of the previous state.
  budget_->set_active(shard_, 0, 0);
  budget_->set_frozen(shard_, 0);
  PayloadRemover& remover = store_->remover(shard_);
  remover.cancel();
  remover.damage = {};
  if (auto refreshed = store_->refresh(shard_); !refreshed) return refreshed;
  try {
    if (auto row = tables_.find<ShardRow>({})) {
      saved_ = now_ = *row;
      tables_.set_digest(now_.digest);
      saved_before_ = true;
    }
  } catch (const engine::TablesFailure& failure) {
    return failure.error;
  }
  if (!store_->snapshot(shard_)->empty(shard_, erased_table)) remover.begin_pass();
  return {};
}

void ShardDelta::applied(LogIndex index, Term term, Stamps stamps, std::size_t size) {
  now_.applied = index;
  now_.applied_term = term;
  now_.stamps = stamps;
  now_.digest = tables_.digest();
  log_bytes_ += size;
  update_budget();
}

void ShardDelta::passed(LogIndex index, Term term, bool configuration, Bytes body) {
  now_.applied = index;
  now_.applied_term = term;
  if (configuration) {
    now_.configuration_index = index;
    now_.configuration.assign(as_text(body));
  }
  log_bytes_ += body.size();
  update_budget();
}

std::size_t ShardDelta::dirty_pages(const DeltaLevel& level, std::uint64_t payload_pages_per_row) const {
  return level.dirty_pages(
      payload_pages_per_row, [&](engine::TableId table) { return tables_.base().pages(table); },
      budget_->limits().page_size);
}

void ShardDelta::update_budget() {
  const DeltaLevel& active = tables_.active();
  dirty_pages_ = dirty_pages(active, tables_.base().payload_pages_per_row());
  budget_->set_active(shard_, active.memory(), dirty_pages_);
  if (++entries_ % disk_poll_interval == 0) budget_->poll_disk_space();
}

bool ShardDelta::checkpoint_due() const noexcept {
  // Does not read `phase_`, which `write` may be changing on another thread.
  if (tables_.frozen() != nullptr || now_.applied == saved_.applied) return false;
  return budget_->freeze_due(shard_, dirty_pages_, log_bytes_);
}

void ShardDelta::stop() noexcept {
  store_->remover(shard_).cancel();
  budget_->set_active(shard_, 0, 0);
  budget_->set_frozen(shard_, 0);
}

bool ShardDelta::freeze(LogIndex durable) {
  PEERQ_ASSERT(phase_ == Phase::idle);
  if (now_.applied == saved_.applied || durable < now_.applied) return false;
  ShardRow row = now_;
  // Planted bug: the checkpoint claims one more entry than it contains.
  if (PEERQ_PLANTED(checkpoint_ahead_of_log)) row.applied = next(row.applied);
  if (saved_before_) {
    tables_.update<ShardRow>({}, row);
  } else {
    tables_.insert<ShardRow>({}, row);
  }
  finished_at_ = saved_.applied;
  saved_ = now_;
  saved_before_ = true;
  write_size_ = dirty_pages(tables_.active(), LevelRows::whole_pages) * budget_->limits().page_size;
  tables_.freeze();
  log_bytes_ = 0;
  phase_ = Phase::frozen;
  budget_->set_frozen(shard_, tables_.frozen()->memory());
  update_budget();
  return true;
}

Result<void> ShardDelta::write() {
  PEERQ_ASSERT(phase_ == Phase::frozen);
  const LevelRows rows(shard_, *tables_.frozen(), write_size_);
  const bool defers_erases = tables_.frozen()->has_scattered_erases(budget_->limits().scattered_segments);
  const auto run_bytes = write_checkpoint(*store_, shard_, rows, defers_erases);
  if (!run_bytes) return run_bytes.error();
  phase_ = Phase::written;
  return merge_runs(*store_, shard_, budget_->merge_limits(*run_bytes));
}

Result<engine::Checkpoint> ShardDelta::finish() {
  PEERQ_ASSERT(phase_ == Phase::written);
  // Refresh first: the old snapshot does not contain the rows of the frozen level.
  if (auto refreshed = store_->refresh(shard_); !refreshed) return std::move(refreshed).error();
  tables_.drop_frozen();
  phase_ = Phase::idle;
  budget_->set_frozen(shard_, 0);
  budget_->poll_disk_space();
  return engine::Checkpoint{saved_.applied, saved_.applied_term, saved_.configuration_index,
                            saved_.configuration};
}

void ShardDelta::thaw() {
  PEERQ_ASSERT(phase_ == Phase::frozen);
  tables_.thaw();
  saved_.applied = finished_at_;
  phase_ = Phase::idle;
  budget_->set_frozen(shard_, 0);
  update_budget();
}

std::unique_ptr<port::StateStream> ShardDelta::stream(std::size_t chunk_bytes) const {
  auto snapshot = store_->pin();
  if (!snapshot) return make_failed_stream(std::move(snapshot).error());
  return make_snapshot_stream(shard_, std::move(*snapshot), chunk_bytes, store_->format().current());
}

}  // namespace peerq::storage
