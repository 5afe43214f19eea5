#pragma once
// The state environment as a state store.

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>

#include "peerq/base/result.hpp"
#include "storage/disk/disk_space.hpp"
#include "storage/lmdb/lmdb_environment.hpp"
#include "storage/state/state_store.hpp"
#include "storage/state/state_tables.hpp"

namespace peerq::storage {

class VerifiedBuckets;
class LmdbStateWriter;

/// Which sets are in use, and whom to tell before a directory gets a second one.
struct StateSets {
  SetsInUse in_use{};
  std::function<Result<void>()> before_second_set = {};
};

/// Tables of all durable shards in LMDB. **Thread** as TwinStateStore.
class LmdbState final : public StagingStateStore {
 public:
  /// **Errors** corrupt, version_mismatch, storage_full, node_failed. `space` outlives it.
  /// `format`: the directory's; 0 = a new one.
  static Result<std::unique_ptr<LmdbState>> open(const LmdbEnvironment::Options& options,
                                                 std::uint32_t format, DiskSpace& space, StateSets sets = {});

  Result<void> write(ShardId shard, const RowSource& rows) override;
  const std::shared_ptr<Snapshot>& snapshot() const noexcept override { return snapshot_; }
  Result<void> refresh() override;
  Result<std::shared_ptr<Snapshot>> pin() override;

  Result<void> write_staging(ShardId shard, const RowSource& rows) override;
  Result<void> collect_staging(ShardId shard) override;
  bool has_staging_rows(ShardId shard) const noexcept override;
  void swap_sets(ShardId shard) noexcept override;

  /// Some shard has a second set.
  bool has_second_set() const noexcept;

  const std::shared_ptr<LmdbEnvironment>& environment() const noexcept { return environment_; }

 private:
  LmdbState(std::shared_ptr<LmdbEnvironment> environment, DiskSpace& space, StateSets sets);
  Result<std::shared_ptr<Snapshot>> open_snapshot(std::shared_ptr<VerifiedBuckets> known) const;
  Result<void> scan_staging_sets();
  /// One transaction on one set: what `fill` writes is durable on return.
  Result<void> change(ShardId shard, TableSet set, const std::function<Result<void>(LmdbStateWriter&)>& fill);
  TableSet set_in_use(ShardId shard) const noexcept {
    return in_use_[shard.value].load(std::memory_order_acquire);
  }
  void report_pages();
  Result<void> release_pages();

  std::shared_ptr<LmdbEnvironment> environment_;
  DiskSpace* space_;
  std::shared_ptr<StateTables> tables_ = std::make_shared<StateTables>();
  std::shared_ptr<VerifiedBuckets> known_;
  std::shared_ptr<Snapshot> snapshot_;
  std::array<std::atomic<TableSet>, durable_shards> in_use_;
  std::array<std::atomic<bool>, durable_shards> has_staging_rows_{};
  std::function<Result<void>()> before_second_set_;
  /// Over all sums, as the last commit left them.
  std::uint64_t root_checksum_ = 0;
  bool failed_ = false;
};

}  // namespace peerq::storage
