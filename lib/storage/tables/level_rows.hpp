#pragma once
// Presents a delta level as the RowSource of a checkpoint.

#include <cstdint>

#include "storage/state/state_store.hpp"
#include "storage/tables/delta_level.hpp"

namespace peerq::storage {

/// **Ownership** the level must outlive it and must not change.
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

}  // namespace peerq::storage
