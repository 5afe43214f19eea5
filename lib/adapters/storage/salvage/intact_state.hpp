#pragma once
// The intact rows of a corrupt state file.

#include <array>
#include <memory>

#include "adapters/storage/salvage/damaged_file.hpp"
#include "adapters/storage/state/state_store.hpp"
#include "adapters/storage/state/table_set.hpp"

namespace peerq::storage {

/// A read-only store in which rows that are corrupt, or lie on corrupt pages, do not exist. Unlike in other
/// stores, a view of a row is valid only until its table is read again; those of sorted runs last.
/// **Thread** one at a time.
class IntactState final : public StateStore {
 public:
  /// `file` must outlive the object.
  IntactState(const DamagedFile& file, const SetsInUse& sets);

  /// Whether some rows come from the file's detached leaves.
  bool uses_detached_leaves() const noexcept { return uses_detached_leaves_; }

  const std::shared_ptr<Snapshot>& snapshot(ShardId shard) const noexcept override {
    return snapshots_[shard.value];
  }
  Result<void> write(ShardId, const RowSource&) override { return errc::not_supported; }
  Result<void> refresh(ShardId) override { return {}; }
  Result<std::shared_ptr<Snapshot>> pin() override { return errc::not_supported; }

 private:
  std::array<std::shared_ptr<Snapshot>, durable_shards> snapshots_;
  bool uses_detached_leaves_ = false;
};

}  // namespace peerq::storage
