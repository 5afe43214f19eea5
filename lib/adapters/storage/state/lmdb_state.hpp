#pragma once
// The StateStore that is backed by the LMDB state environment.

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>

#include "adapters/storage/disk/disk_space.hpp"
#include "adapters/storage/lmdb/lmdb_environment.hpp"
#include "adapters/storage/state/state_store.hpp"
#include "adapters/storage/state/state_tables.hpp"
#include "peerq/base/result.hpp"

namespace peerq::storage {

class VerifiedBuckets;
class LmdbStateWriter;

/// The tables of all durable shards in LMDB. **Thread** see StagingStateStore.
class LmdbState final : public StagingStateStore {
 public:
  /// `format` is the directory's format, or 0 for a new directory. `space` must outlive the state.
  /// **Errors** corrupt, version_mismatch, storage_full, node_failed.
  static Result<std::unique_ptr<LmdbState>> open(const LmdbEnvironment::Options& options,
                                                 std::uint32_t format, DiskSpace& space, SetsInUse sets = {});

  Result<void> write(ShardId shard, const RowSource& rows) override;
  const std::shared_ptr<Snapshot>& snapshot(ShardId shard) const noexcept override {
    return snapshots_[shard.value];
  }
  Result<void> refresh(ShardId shard) override;
  Result<std::shared_ptr<Snapshot>> pin() override;

  Result<void> write_staging(ShardId shard, const RowSource& rows) override;
  Result<void> collect_staging(ShardId shard) override;
  bool has_staging_rows(ShardId shard) const noexcept override;
  void swap_sets(ShardId shard) noexcept override;

  const std::shared_ptr<LmdbEnvironment>& environment() const noexcept { return environment_; }

 private:
  LmdbState(std::shared_ptr<LmdbEnvironment> environment, DiskSpace& space, SetsInUse sets);
  Result<std::shared_ptr<Snapshot>> open_snapshot(std::shared_ptr<VerifiedBuckets> known) const;
  Result<void> scan_staging_sets();
  /// Runs `fill` in one transaction on one table set. **Durable** on return.
  Result<void> change(ShardId shard, TableSet set, const std::function<Result<void>(LmdbStateWriter&)>& fill);
  TableSet set_in_use(ShardId shard) const noexcept {
    return in_use_[shard.value].load(std::memory_order_acquire);
  }
  void report_pages();
  void report_messages(const LmdbTransaction& transaction);
  Result<void> release_pages();

  std::shared_ptr<LmdbEnvironment> environment_;
  DiskSpace* space_;
  std::shared_ptr<StateTables> tables_ = std::make_shared<StateTables>();
  /// By shard: shared by its successive snapshots, so that a refresh does not repeat verification.
  std::array<std::shared_ptr<VerifiedBuckets>, durable_shards> known_;
  /// By shard. Null until its first refresh, so that a shard without a machine pins no pages.
  std::array<std::shared_ptr<Snapshot>, durable_shards> snapshots_;
  /// By shard: the set in use, and whether the other set may contain rows.
  std::array<std::atomic<TableSet>, durable_shards> in_use_;
  std::array<std::atomic<bool>, durable_shards> has_staging_rows_{};
  /// By shard: the estimated size of what has been written to the staging set since it was empty.
  std::array<std::uint64_t, durable_shards> staged_bytes_{};
  /// The sum over all bucket checksums as of the last commit (bucket_checksum.hpp).
  std::uint64_t root_checksum_ = 0;
  /// Set when the outcome of a commit is unknown. All later writes fail.
  bool failed_ = false;
};

}  // namespace peerq::storage
