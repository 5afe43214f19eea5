#pragma once
// Handles of the state environment's tables: one LMDB table per (shard, set, table), named e.g. "1.messages".
// **Source** docs/formats.md, state tables.

#include <array>
#include <cstdint>
#include <memory>
#include <utility>

#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/engine/rows.hpp"
#include "storage/lmdb/lmdb_environment.hpp"
#include "storage/state/table_set.hpp"

namespace peerq::storage {

/// The tables of both sets of every durable shard.
///
/// **Thread** `make` the checkpoint lane; `handle` any, of a set that is not being made.
class StateTables {
 public:
  static constexpr unsigned tables_max = 256;

  /// Opens all, creating what a directory of `format` lacks; 0 = a new one. Second sets are opened as far as
  /// they exist. Gives the sum over all sums (row_sums.hpp).
  Result<std::uint64_t> open(LmdbEnvironment& environment, std::uint32_t format);

  /// Creates a shard's set in a commit of its own. `sum` is the one over all sums. **Errors** storage_full:
  /// nothing happened; node_failed.
  Result<void> make(LmdbEnvironment& environment, ShardId shard, TableSet set, std::uint64_t sum);

  /// The handle; 0, which is never one of ours, when there is no such table.
  MDB_dbi handle(ShardId shard, TableSet set, engine::TableId table) const noexcept;

  /// The shard has this set.
  bool exists(ShardId shard, TableSet set) const noexcept {
    return handle(shard, set, engine::TableId::shard) != 0;
  }

  /// Whether a table of the set has a row.
  bool has_rows(const LmdbTransaction& transaction, ShardId shard, TableSet set) const noexcept;

 private:
  static constexpr std::size_t table_numbers = 64;
  using Handles = std::array<MDB_dbi, table_numbers>;

  /// Those that are not there are left 0, or created.
  static Result<Handles> open_set(LmdbEnvironment& environment, const LmdbTransaction& transaction,
                                  ShardId shard, TableSet set, std::uint32_t create_up_to);
  /// `lacking`: one is missing that an older format did not have.
  Result<void> open_tables(LmdbEnvironment& environment, const LmdbTransaction& transaction,
                           std::uint32_t format, bool& lacking);
  /// After a crash in here the directory has its old format and all tables.
  Result<void> add_tables(LmdbEnvironment& environment, std::uint64_t sum);
  Result<std::uint64_t> root_checksum(const LmdbEnvironment& environment,
                                      const LmdbTransaction& transaction) const;

  std::array<std::array<Handles, durable_shards>, 2> handles_{};
};

/// The tables that the shards had in use at one moment. **Thread** any.
class TablesInUse {
 public:
  TablesInUse(std::shared_ptr<const StateTables> tables, SetsInUse sets)
      : tables_(std::move(tables)), sets_(sets) {}

  /// 0: the shard has no such table.
  MDB_dbi handle(ShardId shard, engine::TableId table) const noexcept {
    return shard.value < durable_shards ? tables_->handle(shard, sets_[shard.value], table) : 0;
  }
  TableSet set(ShardId shard) const noexcept { return sets_[shard.value]; }

 private:
  std::shared_ptr<const StateTables> tables_;
  SetsInUse sets_;
};

}  // namespace peerq::storage
