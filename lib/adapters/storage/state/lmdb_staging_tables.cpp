// The members of LmdbState that manage the staging table sets.
//
// A set is emptied row by row from the end of each table, a limited number of pages per transaction, which
// takes about a second for 500 MiB. LMDB can drop a table at once, but it then lists all freed pages in one
// value: 10 MiB of contiguous pages for a 5 GiB table, which the following commits read and rewrite. It would
// also read all large rows first.
// **Source** docs/contributing/rationale.md, snapshots and digests.

#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/state/lmdb_state.hpp"
#include "adapters/storage/state/lmdb_state_writer.hpp"
#include "adapters/storage/state/state_table_names.hpp"

namespace peerq::storage {

namespace {

/// Pages freed per transaction, which then takes a few milliseconds.
constexpr std::uint64_t collect_pages = 1024;
/// About how many pages such a transaction writes.
constexpr std::uint64_t collect_commit_pages = 16;

}  // namespace

/// Checks that the sets in use exist, and records which staging sets contain rows.
Result<void> LmdbState::scan_staging_sets() {
  auto transaction = environment_->begin_read();
  if (!transaction) return std::move(transaction).error();
  for (std::uint32_t number = 0; number < durable_shards; ++number) {
    const ShardId shard(number);
    const TableSet set = set_in_use(shard);
    if (!tables_->exists(shard, set)) {
      return Error(errc::corrupt,
                   environment_->folder() + "/data.mdb: the tables that the log refers to are missing");
    }
    has_staging_rows_[number] = tables_->has_rows(*transaction, shard, other_set(set));
  }
  return {};
}

Result<void> LmdbState::write_staging(ShardId shard, const RowSource& rows) {
  const std::uint64_t size = rows.write_size();
  std::uint64_t& staged = staged_bytes_[shard.value];
  if (!has_staging_rows(shard)) staged = 0;
  if (!space_->may_stage(staged, size)) return no_space_error(environment_->folder());
  const TableSet set = other_set(set_in_use(shard));
  if (!tables_->exists(shard, set)) {
    if (auto made = tables_->make(*environment_, shard, set, root_checksum_); !made) return made;
  }
  space_->prepare(DataFile::state, size);
  auto written = change(shard, set, [&](LmdbStateWriter& writer) { return rows.write_to(writer); });
  if (!written) return written;
  staged += size;
  has_staging_rows_[shard.value].store(true, std::memory_order_release);
  return {};
}

Result<void> LmdbState::collect_staging(ShardId shard) {
  const TableSet set = other_set(set_in_use(shard));
  std::uint64_t collected = 0;
  const auto collect = [&](LmdbStateWriter& writer) -> Result<void> {
    for (const StateTableName& table : state_table_names) {
      if (!table.is_of(shard) || tables_->handle(shard, set, table.id) == 0) continue;
      auto pages = writer.collect(table.id, collect_pages - collected);
      if (!pages) return std::move(pages).error();
      collected += *pages;
      if (collected >= collect_pages) return {};
    }
    return {};
  };
  space_->prepare(DataFile::state, collect_commit_pages * environment_->page_size());
  if (auto done = change(shard, set, collect); !done) return done;
  if (collected < collect_pages) has_staging_rows_[shard.value].store(false, std::memory_order_release);
  return {};
}

bool LmdbState::has_staging_rows(ShardId shard) const noexcept {
  return has_staging_rows_[shard.value].load(std::memory_order_acquire);
}

void LmdbState::swap_sets(ShardId shard) noexcept {
  in_use_[shard.value].store(other_set(set_in_use(shard)), std::memory_order_release);
  has_staging_rows_[shard.value].store(true, std::memory_order_release);
}

}  // namespace peerq::storage
