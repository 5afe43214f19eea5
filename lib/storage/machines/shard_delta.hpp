#pragma once
// A durable shard's tables and how far they are: applied index, stamps, configuration, and the checkpoint's
// course.
//
//   idle --freeze--> frozen --write--> written --finish--> idle

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "peerq/base/result.hpp"
#include "peerq/engine/query.hpp"
#include "peerq/port/state_machine.hpp"
#include "storage/state/state_store.hpp"
#include "storage/tables/delta_budget.hpp"
#include "storage/tables/delta_tables.hpp"
#include "storage/tables/disk_base.hpp"

namespace peerq::storage {

/// **Thread** core, except `write`. Store and budget outlive it.
class ShardDelta {
 public:
  using Tables = DeltaTables<DiskBase>;

  ShardDelta(ShardId shard, StateStore& store, DeltaBudget& budget);

  /// Reads how far the tables are. **Errors** corrupt, node_failed.
  Result<void> open();

  Tables& tables() noexcept { return tables_; }
  LogIndex applied() const noexcept { return now_.applied; }
  Stamps stamps() const noexcept { return now_.stamps; }
  const StateDigest& digest() const noexcept { return now_.digest; }

  /// An entry of `size` bytes is about to be applied.
  void begin_entry(std::size_t size) noexcept { tables_.begin_entry(size); }
  void applied(LogIndex index, Term term, Stamps stamps, std::size_t size);
  void passed(LogIndex index, Term term, bool configuration, Bytes body);

  // As port::StateMachine.
  bool checkpoint_due() const noexcept;
  bool over_budget() const noexcept { return budget_->exceeded(); }
  bool small_checkpoint_due() const noexcept { return budget_->small_freeze_due(shard_, dirty_pages_); }
  void stop() noexcept;
  bool freeze(LogIndex durable);
  Result<void> write();
  Result<engine::Checkpoint> finish();
  std::unique_ptr<port::StateStream> stream(std::size_t chunk_bytes) const;

 private:
  enum class Phase : std::uint8_t { idle, frozen, written };

  void update_budget();
  std::size_t dirty_pages(const DeltaLevel& level, std::uint64_t payload_pages_per_row) const;

  ShardId shard_;
  StateStore* store_;
  DeltaBudget* budget_;
  Tables tables_;
  engine::ShardRow now_;
  /// What the last checkpoint holds, or the one under way.
  engine::ShardRow saved_;
  bool saved_before_ = false;
  std::uint64_t log_bytes_ = 0;
  std::uint32_t entries_ = 0;
  /// Of the active level.
  std::size_t dirty_pages_ = 0;
  /// Of the frozen one.
  std::uint64_t write_size_ = 0;
  Phase phase_ = Phase::idle;
};

}  // namespace peerq::storage
