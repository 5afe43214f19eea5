#pragma once
// The tables of all shards in memory, under the production delta tables: what a checkpoint wrote, whole or
// not at all. Each shard has two sets of them, as on a real disk.

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <tuple>

#include "adapters/storage/state/state_store.hpp"
#include "adapters/storage/state/table_set.hpp"

namespace peerq::testkit {

/// One table of the simulated state. A copy shares its rows with the original in parts, so that a checkpoint
/// costs what it changes and not what is there.
/// **Thread** the simulation's one, also for copies.
class SimTable {
 public:
  using Rows = std::map<std::string, std::string, std::less<>>;
  using Row = Rows::value_type;

  bool empty() const noexcept { return count_ == 0; }
  std::size_t size() const noexcept { return count_; }
  /// Of keys and values.
  std::uint64_t bytes() const noexcept { return bytes_; }

  /// None: nullptr. Valid for as long as this table or a copy is there unchanged.
  const Row* find(std::string_view key) const;
  /// The first row from `key` on, or behind it.
  const Row* next(std::string_view key, bool after) const;

  void put(std::string_view key, std::string_view value);
  void erase(std::string_view key);

 private:
  /// By a bound below their keys; the first one's is "".
  using Parts = std::map<std::string, std::shared_ptr<Rows>, std::less<>>;

  Parts::const_iterator part_of(std::string_view key) const;
  /// A part of this table alone.
  Parts::iterator own_part(std::string_view key);
  void halve(Parts::iterator part);

  Parts parts_;
  std::size_t count_ = 0;
  std::uint64_t bytes_ = 0;
};

/// Sealed rows by key, and payloads. Tables that did not change are shared between one state and the next.
using SimTables =
    std::map<std::tuple<ShardId, storage::TableSet, engine::TableId>, std::shared_ptr<const SimTable>>;

/// Tables as a checkpoint finds and leaves them. **Thread** the simulation's one.
class SimState final : public storage::StagingStateStore {
 public:
  /// Stands still for as long as a checkpoint takes; an error means that the power went meanwhile, or the
  /// like.
  using Sync = std::function<Result<void>()>;

  /// `in_use`: the sets that the log names. `on_read`, if set, is called for each row that a shard looks up.
  SimState(SimTables& durable, Sync sync, storage::SetsInUse in_use = {}, std::function<void()> on_read = {});

  Result<void> write(ShardId shard, const storage::RowSource& rows) override;
  const std::shared_ptr<storage::Snapshot>& snapshot(ShardId shard) const noexcept override {
    return snapshots_[shard.value];
  }
  Result<void> refresh(ShardId shard) override;
  Result<std::shared_ptr<storage::Snapshot>> pin() override;

  Result<void> write_staging(ShardId shard, const storage::RowSource& rows) override;
  Result<void> collect_staging(ShardId shard) override;
  bool has_staging_rows(ShardId shard) const noexcept override;
  void swap_sets(ShardId shard) noexcept override;

  static std::uint64_t bytes(const SimTables& tables) noexcept;

 private:
  Result<void> write_set(ShardId shard, storage::TableSet set, const storage::RowSource& rows);

  /// What is on the disk; outlives the process.
  SimTables& durable_;
  Sync sync_;
  storage::SetsInUse in_use_;
  std::function<void()> on_read_;
  /// By shard; null until its first refresh.
  std::array<std::shared_ptr<storage::Snapshot>, storage::durable_shards> snapshots_;
};

}  // namespace peerq::testkit
