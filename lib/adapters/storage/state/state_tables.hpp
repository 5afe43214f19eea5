#pragma once
// Handles of the state environment's tables: one LMDB table per (shard, set, table), named e.g. "1.messages".
// **Source** docs/contributing/storage.md, state tables.

#include <array>
#include <cstdint>
#include <memory>
#include <utility>

#include "adapters/storage/lmdb/lmdb_environment.hpp"
#include "adapters/storage/state/table_set.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::storage {

/// The tables of both sets of every durable shard.
///
/// **Thread** `make` on the checkpoint executor queue; `handle` from any thread, except for a set that is
/// being created.
class StateTables {
 public:
  static constexpr unsigned tables_max = 256;

  /// Opens all tables and creates those that a directory of `format` (0 = new) lacks. A second set is opened
  /// only if it exists. Returns the root checksum (bucket_checksum.hpp).
  Result<std::uint64_t> open(LmdbEnvironment& environment, std::uint32_t format);

  /// Creates one set of a shard in its own commit. `sum` is the current root checksum.
  /// **Errors** storage_full: nothing was changed; node_failed.
  Result<void> make(LmdbEnvironment& environment, ShardId shard, TableSet set, std::uint64_t sum);

  /// The table's handle, or 0 if it does not exist. LMDB never assigns 0 to a named table.
  MDB_dbi handle(ShardId shard, TableSet set, engine::TableId table) const noexcept;

  /// Whether the shard has this set.
  bool exists(ShardId shard, TableSet set) const noexcept {
    return handle(shard, set, engine::TableId::shard) != 0;
  }

  /// Whether any table of the set has a row.
  bool has_rows(const LmdbTransaction& transaction, ShardId shard, TableSet set) const noexcept;

 private:
  static constexpr std::size_t table_numbers = 64;
  using Handles = std::array<MDB_dbi, table_numbers>;

  /// Creates the missing tables of formats up to `create_up_to`. Other missing tables get the handle 0.
  static Result<Handles> open_set(LmdbEnvironment& environment, const LmdbTransaction& transaction,
                                  ShardId shard, TableSet set, std::uint32_t create_up_to);
  /// Sets `lacking` if a table that was introduced after `format` is missing.
  Result<void> open_tables(LmdbEnvironment& environment, const LmdbTransaction& transaction,
                           std::uint32_t format, bool& lacking);
  /// Adds the tables of newer formats. A crash afterwards leaves the old FORMAT with all tables present.
  Result<void> add_tables(LmdbEnvironment& environment, std::uint64_t sum);
  Result<std::uint64_t> root_checksum(const LmdbEnvironment& environment,
                                      const LmdbTransaction& transaction) const;

  /// Indexed by set, shard and table number.
  std::array<std::array<Handles, durable_shards>, 2> handles_{};
};

/// The table sets that the shards used at one point in time. **Thread** any.
class TablesInUse {
 public:
  TablesInUse(std::shared_ptr<const StateTables> tables, SetsInUse sets)
      : tables_(std::move(tables)), sets_(sets) {}

  /// 0 if the shard has no such table.
  MDB_dbi handle(ShardId shard, engine::TableId table) const noexcept {
    return shard.value < durable_shards ? tables_->handle(shard, sets_[shard.value], table) : 0;
  }
  TableSet set(ShardId shard) const noexcept { return sets_[shard.value]; }

 private:
  std::shared_ptr<const StateTables> tables_;
  SetsInUse sets_;
};

}  // namespace peerq::storage
