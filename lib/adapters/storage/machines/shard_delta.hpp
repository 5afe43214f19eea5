#pragma once
// The state of a durable shard: its tables, its applied index, stamps and configuration, and the phase of its
// checkpoint.
//
//   idle --freeze--> frozen --write--> written --finish--> idle
//                    frozen --thaw--> idle

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "adapters/storage/state/state_store.hpp"
#include "adapters/storage/tables/delta_budget.hpp"
#include "adapters/storage/tables/delta_tables.hpp"
#include "adapters/storage/tables/disk_base.hpp"
#include "peerq/base/result.hpp"
#include "peerq/engine/commands/query.hpp"
#include "peerq/port/state_machine.hpp"

namespace peerq::storage {

/// The store and the budget must outlive it. **Thread** the shard's strand, except for `write`.
class ShardDelta {
 public:
  using Tables = DeltaTables<DiskBase>;

  ShardDelta(ShardId shard, StateStore& store, DeltaBudget& budget);

  /// Refreshes the shard's read snapshot and loads the shard row of the last checkpoint. No write may be in
  /// progress. **Errors** corrupt, node_failed.
  Result<void> open();

  Tables& tables() noexcept { return tables_; }
  LogIndex applied() const noexcept { return now_.applied; }
  Stamps stamps() const noexcept { return now_.stamps; }
  const StateDigest& digest() const noexcept { return now_.digest; }

  /// Call it before applying the entry with these bytes.
  void begin_entry(Bytes entry) noexcept { tables_.begin_entry(entry); }
  /// Records that the engine has applied an entry of `size` bytes.
  void applied(LogIndex index, Term term, Stamps stamps, std::size_t size);
  /// Records an entry that is not for the engine, such as a configuration change.
  void passed(LogIndex index, Term term, bool configuration, Bytes body);

  // These implement the checkpoint and snapshot methods of port::StateMachine.
  bool checkpoint_due() const noexcept;
  bool over_budget() const noexcept { return budget_->exceeded(); }
  bool nearly_over_budget(std::size_t incoming) const noexcept { return budget_->nearly_exceeded(incoming); }
  bool small_checkpoint_due() const noexcept { return budget_->small_freeze_due(shard_, dirty_pages_); }
  std::size_t take_peak_bytes() noexcept { return 0; }
  void stop() noexcept;
  bool freeze(LogIndex durable);
  Result<void> write();
  Result<engine::Checkpoint> finish();
  void thaw();
  std::unique_ptr<port::StateStream> stream(std::size_t chunk_bytes) const;

 private:
  enum class Phase : std::uint8_t { idle, frozen, written };

  /// Reports the size of the active level to the budget.
  void update_budget();
  std::size_t dirty_pages(const DeltaLevel& level, std::uint64_t payload_pages_per_row) const;

  ShardId shard_;
  StateStore* store_;
  DeltaBudget* budget_;
  Tables tables_;
  /// The shard row as of the last applied entry.
  engine::ShardRow now_;
  /// The shard row in the last checkpoint, or in the one in progress.
  engine::ShardRow saved_;
  /// While a checkpoint is in progress: the applied index of the one before it.
  LogIndex finished_at_;
  /// Whether the tables contain a shard row, so that the next one is an update.
  bool saved_before_ = false;
  /// The size of the entries applied since the last freeze.
  std::uint64_t log_bytes_ = 0;
  /// Counts the calls of `update_budget`, to poll the disk at intervals.
  std::uint32_t entries_ = 0;
  /// The estimated dirty pages of the active level.
  std::size_t dirty_pages_ = 0;
  /// The estimated bytes that writing the frozen level takes.
  std::uint64_t write_size_ = 0;
  Phase phase_ = Phase::idle;
};

}  // namespace peerq::storage
