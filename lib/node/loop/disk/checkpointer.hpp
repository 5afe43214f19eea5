#pragma once
// This folder has the background work on a store's files: writing checkpoints, recording the end of the log,
// removing obsolete tables, returning unused disk space, and serving backups. `ShardLoop` polls these
// components in each step, and `Dispatcher` passes them the requests of backups. They run on a shard's
// strand, and move their slow disk I/O to the executor's checkpoint lane (for backups, the helper lane).
//
// `Checkpointer` writes a shard's state to its tables, and then trims the log.
//
// A checkpoint has three stages. The strand freezes the delta (the changes in memory since the last
// checkpoint), the checkpoint lane writes the frozen delta, and the strand switches to the new tables. The
// log is trimmed only after the state is durable.
//
// A checkpoint that finds no disk space is postponed. The shard keeps its changes in memory and continues to
// serve, so that deletes and purges can free enough space for the next attempt. Recovery postpones its
// checkpoints in the same way, so a node can open on a full disk.
//
// While a checkpoint is postponed, the log cannot be trimmed, and grows into the disk space that is reserved
// for it. The last quarter of that reserve is kept for purges. Once only that quarter is left, other requests
// are refused, and the queues' timers are paused.

#include <chrono>
#include <cstdint>
#include <optional>

#include "node/cluster/snapshots/snapshot_sender.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class Checkpointer {
 public:
  /// `sender` is null if the shard is not replicated.
  Checkpointer(ShardRunner& shard, SnapshotSender* sender) noexcept
      : shard_(shard), replica_(shard.replica), services_(shard.services), sender_(sender) {}

  /// A shard reads the tables through a *read snapshot*, which does not show later writes. This method gives
  /// the shard a new read snapshot if any shard has written to the tables. Call it at the start of each step.
  void refresh_tables();
  /// Starts a checkpoint if one is due.
  void poll();
  SteadyTime next_deadline() const noexcept {
    // If the retry of a postponed checkpoint is overdue, it is waiting for the `TableLock`. No timer is
    // needed then, because the release of that lock wakes the shard.
    return retry_at_ && *retry_at_ > services_.context.now ? *retry_at_ : SteadyTime::never();
  }

  /// From this call on, any unsaved change makes a checkpoint due. Call it when the store closes.
  void save_all() noexcept { saves_all_ = true; }
  /// Whether a checkpoint is due and could not start in the last `poll`.
  bool is_waiting() const noexcept { return is_waiting_; }
  /// Prevents further checkpoints. The log then keeps all entries that the tables lack.
  void disable() noexcept { is_disabled_ = true; }

 private:
  void start_due();
  bool is_due();
  void start();
  void write();
  void written(const Result<void>& result);
  void note_duration(std::chrono::nanoseconds duration);
  void postpone();
  void end_postponement();
  void take_pressure();

  ShardRunner& shard_;
  Replica& replica_;
  const ShardServices& services_;
  SnapshotSender* sender_;
  /// The applied index at which the delta was last frozen, or was last found to be empty.
  std::optional<LogIndex> frozen_at_;
  /// The time of the next attempt. It is set when a checkpoint finds no space, and cleared when the
  /// postponement ends.
  std::optional<SteadyTime> retry_at_;
  /// The value of `StorageMonitor::shortages` that `take_pressure` last saw.
  std::uint64_t shortages_ = 0;
  /// No slow checkpoint is logged before this time.
  SteadyTime next_warning_at_;
  bool saves_all_ = false;
  bool is_waiting_ = false;
  bool is_writing_ = false;
  bool is_disabled_ = false;
};

}  // namespace peerq::node
