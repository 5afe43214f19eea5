#pragma once
// A level of the delta tables as what a state store writes.

#include <cstdint>

#include "storage/state/state_store.hpp"
#include "storage/tables/delta_level.hpp"

namespace peerq::storage {

/// **Ownership** the level outlives it, and does not change.
class LevelRows final : public RowSource {
 public:
  LevelRows(ShardId shard, const DeltaLevel& level, std::uint64_t write_size)
      : shard_(shard), level_(&level), write_size_(write_size) {}

  /// As `pages_per_row` of DeltaLevel::dirty_pages: a page for each payload, to be sure of the room.
  static constexpr std::uint64_t whole_pages = 1024;

  Result<void> write_to(RowSink& sink) const override { return level_->write_to(shard_, sink); }
  std::uint64_t write_size() const override { return write_size_; }

 private:
  ShardId shard_;
  const DeltaLevel* level_;
  std::uint64_t write_size_;
};

}  // namespace peerq::storage
