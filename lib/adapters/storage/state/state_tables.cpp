#include "adapters/storage/state/state_tables.hpp"

#include <limits>

#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/state/state_table_names.hpp"

namespace peerq::storage {

namespace {

constexpr std::uint32_t every_format = std::numeric_limits<std::uint32_t>::max();

}  // namespace

Result<StateTables::Handles> StateTables::open_set(LmdbEnvironment& environment,
                                                   const LmdbTransaction& transaction, ShardId shard,
                                                   TableSet set, std::uint32_t create_up_to) {
  Handles handles{};
  for (const StateTableName& table : state_table_names) {
    if (!table.is_of(shard)) continue;
    const std::string name = state_table_name(shard, set, table.name);
    auto handle = environment.table(transaction, name, table.since <= create_up_to);
    if (!handle) return std::move(handle).error();
    handles[static_cast<std::size_t>(table.id)] = *handle;
  }
  return handles;
}

Result<void> StateTables::open_tables(LmdbEnvironment& environment, const LmdbTransaction& transaction,
                                      std::uint32_t format, bool& lacking) {
  const std::uint32_t create_up_to = format == 0 ? every_format : format;
  for (std::uint32_t number = 0; number < 2 * durable_shards; ++number) {
    const ShardId shard(number / 2);
    const TableSet set = number % 2;
    // A second set exists either in full or not at all.
    const bool is_wanted = set == 0 || exists(shard, set);
    auto opened = open_set(environment, transaction, shard, set, is_wanted ? create_up_to : 0);
    if (!opened) return std::move(opened).error();
    handles_[set][shard.value] = *opened;
    if (set != 0 && !exists(shard, set)) continue;
    for (const StateTableName& table : state_table_names)
      lacking |= table.is_of(shard) && handle(shard, set, table.id) == 0;
  }
  return {};
}

Result<void> StateTables::add_tables(LmdbEnvironment& environment, std::uint64_t sum) {
  auto transaction = environment.begin_write();
  if (!transaction) return std::move(transaction).error();
  bool lacking = false;
  if (auto opened = open_tables(environment, *transaction, 0, lacking); !opened) return opened;
  Error error;
  const CommitOutcome end = environment.commit(std::move(*transaction), sum, error);
  return end == CommitOutcome::durable ? Result<void>() : Result<void>(std::move(error));
}

Result<std::uint64_t> StateTables::open(LmdbEnvironment& environment, std::uint32_t format) {
  auto transaction = environment.begin_write();
  if (!transaction) return std::move(transaction).error();
  bool lacking = false;
  if (auto opened = open_tables(environment, *transaction, format, lacking); !opened) {
    return std::move(opened).error();
  }
  std::uint64_t sum = 0;
  auto ended = environment.commit_opening(std::move(*transaction), [&](const LmdbTransaction& reader) {
    auto found = root_checksum(environment, reader);
    if (found) sum = *found;
    return found;
  });
  if (!ended) return std::move(ended).error();
  if (lacking) {
    if (auto added = add_tables(environment, sum); !added) return std::move(added).error();
  }
  return sum;
}

Result<void> StateTables::make(LmdbEnvironment& environment, ShardId shard, TableSet set, std::uint64_t sum) {
  auto transaction = environment.begin_write();
  if (!transaction) return std::move(transaction).error();
  auto made = open_set(environment, *transaction, shard, set, every_format);
  if (!made) return std::move(made).error();
  Error error;
  const CommitOutcome end = environment.commit(std::move(*transaction), sum, error);
  if (end == CommitOutcome::full) return Error(errc::storage_full, error.detail);
  if (end == CommitOutcome::failed) return Error(errc::node_failed, error.detail);
  handles_[set][shard.value] = *made;
  return {};
}

Result<std::uint64_t> StateTables::root_checksum(const LmdbEnvironment& environment,
                                                 const LmdbTransaction& transaction) const {
  auto trees = environment.trees(mdb_txn_id(transaction.get()));
  if (!trees) return std::move(trees).error();
  BucketChecksum sum;
  for (std::uint32_t number = 0; number < 2 * durable_shards; ++number) {
    const ShardId shard(number / 2);
    const MDB_dbi table = handle(shard, number % 2, bucket_table);
    if (table == 0) continue;
    LmdbCursor cursor;
    PageRange seen;
    static constexpr std::byte least{0};
    MDB_val key = lmdb_value(Bytes(&least, 1));
    MDB_val value{};
    int code = cursor.open(transaction.get(), table);
    for (auto how = MDB_FIRST; code == 0; how = MDB_NEXT) {
      if (auto good = environment.guard().check_key((*trees)[table], bytes_of(key), seen); !good) {
        return std::move(good).error();
      }
      code = mdb_cursor_get(cursor.get(), &key, &value, how);
      if (code == 0) sum.add(bytes_of(value));
    }
    if (code != MDB_NOTFOUND) return lmdb_error(code, table_text(shard, bucket_table));
  }
  return sum.checksum_sum;
}

MDB_dbi StateTables::handle(ShardId shard, TableSet set, engine::TableId table) const noexcept {
  const auto number = static_cast<std::size_t>(table);
  return shard.value < durable_shards && number < table_numbers ? handles_[set][shard.value][number] : 0;
}

bool StateTables::has_rows(const LmdbTransaction& transaction, ShardId shard, TableSet set) const noexcept {
  for (const MDB_dbi handle : handles_[set][shard.value]) {
    MDB_stat facts{};
    if (handle != 0 && mdb_stat(transaction.get(), handle, &facts) == 0 && facts.ms_entries != 0) return true;
  }
  return false;
}

}  // namespace peerq::storage
