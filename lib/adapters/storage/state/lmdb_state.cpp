#include "adapters/storage/state/lmdb_state.hpp"

#include <utility>

#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/integrity/bucket_verifier.hpp"
#include "adapters/storage/lmdb/free_pages.hpp"
#include "adapters/storage/state/lmdb_snapshot.hpp"
#include "adapters/storage/state/lmdb_state_writer.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::storage {

namespace {

/// The tables whose rows for a message depend on its state. `message_rows_bytes` covers them.
constexpr std::array message_state_tables{
    engine::TableId::messages, engine::TableId::ready,          engine::TableId::parked,
    engine::TableId::aged,     engine::TableId::lease_due,      engine::TableId::wall_due,
    engine::TableId::far_due,  engine::TableId::session_leases, engine::TableId::group_flights,
    engine::TableId::attempts, engine::TableId::attempt_ids};

}  // namespace

Result<std::unique_ptr<LmdbState>> LmdbState::open(const LmdbEnvironment::Options& options,
                                                   std::uint32_t format, DiskSpace& space, SetsInUse sets) {
  auto environment = LmdbEnvironment::open(options);
  if (!environment) return std::move(environment).error();
  std::unique_ptr<LmdbState> state(new LmdbState(std::move(*environment), space, sets));
  auto opened = state->tables_->open(*state->environment_, format);
  if (!opened) return std::move(opened).error();
  state->root_checksum_ = *opened;
  attach_environment(space, DataFile::state, state->environment_);
  if (auto found = state->scan_staging_sets(); !found) return std::move(found).error();
  state->report_pages();
  return state;
}

LmdbState::LmdbState(std::shared_ptr<LmdbEnvironment> environment, DiskSpace& space, SetsInUse sets)
    : environment_(std::move(environment)), space_(&space) {
  for (std::uint32_t shard = 0; shard < durable_shards; ++shard) {
    in_use_[shard] = sets[shard];
    known_[shard] = std::make_shared<VerifiedBuckets>();
  }
}

void LmdbState::report_pages() {
  auto transaction = environment_->begin_read();
  if (!transaction) return;  // the previous figures stay in effect
  report_messages(*transaction);
  if (auto pages = environment_->pages(*transaction)) {
    space_->committed(DataFile::state, pages->end_bytes, pages->live_bytes);
  }
}

void LmdbState::report_messages(const LmdbTransaction& transaction) {
  std::uint64_t messages = 0;
  std::uint64_t pages = 0;
  for (const ShardId shard : {data_shard, interval_shard}) {
    for (const engine::TableId table : message_state_tables) {
      MDB_stat stats{};
      if (mdb_stat(transaction.get(), tables_->handle(shard, set_in_use(shard), table), &stats) != 0)
        continue;
      pages += stats.ms_branch_pages + stats.ms_leaf_pages + stats.ms_overflow_pages;
      if (table == engine::TableId::messages) messages += stats.ms_entries;
    }
  }
  space_->set_messages(messages, pages * environment_->page_size());
}

Result<void> LmdbState::write(ShardId shard, const RowSource& rows) {
  space_->prepare(DataFile::state, rows.write_size());
  return change(shard, set_in_use(shard), [&](LmdbStateWriter& writer) { return rows.write_to(writer); });
}

Result<void> LmdbState::change(ShardId shard, TableSet set,
                               const std::function<Result<void>(LmdbStateWriter&)>& fill) {
  if (failed_)
    return Error(errc::node_failed,
                 environment_->folder() + ": an earlier write failed; check the disk and restart");
  environment_->check_readers();
  auto transaction = environment_->begin_write();
  if (!transaction) return std::move(transaction).error();
  auto trees = environment_->trees(mdb_txn_id(transaction->get()) - 1);
  if (!trees) return std::move(trees).error();
  std::uint64_t sums = root_checksum_;
  {
    LmdbStateWriter writer(shard, set, *tables_, *transaction, *environment_, std::move(*trees));
    if (auto filled = fill(writer); !filled) return filled;
    auto change = writer.finish();
    if (!change) return std::move(change).error();
    sums += *change;
  }
  if (const auto pages = environment_->pages(*transaction);
      pages && !space_->may_checkpoint(pages->live_bytes))
    return no_space_error(environment_->folder());
  // Planted bug: the commit does not sync, but the log is trimmed as if it had.
  if (PEERQ_PLANTED(trim_before_checkpoint)) mdb_env_set_flags(environment_->get(), MDB_NOSYNC, 1);
  Error error;
  switch (environment_->commit(std::move(*transaction), sums, error)) {
    case CommitOutcome::durable:
      root_checksum_ = sums;
      report_pages();
      return space_->is_low() ? release_pages() : Result<void>();
    case CommitOutcome::full: space_->note_refused_write(); return Error(errc::storage_full, error.detail);
    case CommitOutcome::failed: break;
  }
  failed_ = true;
  return Error(errc::node_failed, error.detail);
}

/// Freed pages become reusable two commits later. An empty commit makes them available sooner.
Result<void> LmdbState::release_pages() {
  auto transaction = environment_->begin_write();
  if (!transaction) return std::move(transaction).error();
  Error error;
  const CommitOutcome end = environment_->commit(std::move(*transaction), root_checksum_, error);
  failed_ = end == CommitOutcome::failed;
  if (failed_) return Error(errc::node_failed, error.detail);
  report_pages();
  return {};
}

Result<std::shared_ptr<Snapshot>> LmdbState::open_snapshot(std::shared_ptr<VerifiedBuckets> known) const {
  SetsInUse sets{};
  for (std::uint32_t shard = 0; shard < durable_shards; ++shard) sets[shard] = set_in_use(ShardId(shard));
  auto snapshot = LmdbSnapshot::open(environment_, TablesInUse(tables_, sets), std::move(known));
  if (!snapshot) return std::move(snapshot).error();
  return std::shared_ptr<Snapshot>(std::move(*snapshot));
}

Result<void> LmdbState::refresh(ShardId shard) {
  auto snapshot = open_snapshot(known_[shard.value]);
  if (!snapshot) return std::move(snapshot).error();
  snapshots_[shard.value] = std::move(*snapshot);
  return {};
}

/// A shard's cache of verified buckets is confined to its strand, so a pinned snapshot gets its own.
Result<std::shared_ptr<Snapshot>> LmdbState::pin() {
  return open_snapshot(std::make_shared<VerifiedBuckets>());
}

}  // namespace peerq::storage
