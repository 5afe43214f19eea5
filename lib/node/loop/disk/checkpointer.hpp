#pragma once
// Writes a shard's state to its tables, and then trims the log.
//
// A checkpoint freezes the delta (strand), writes it (checkpoint lane), and switches to it (strand). The log
// is trimmed only after the state is durable. A checkpoint that finds no space is postponed: the shard goes
// on with its changes in memory, so that deletes and purges can make the next attempt fit.
// An open does the same, and so needs no checkpoint. Until one succeeds the log is not trimmed, and its last
// quarter reserve is kept for purges: other requests are refused, and timers wait.

#include <cstdint>
#include <optional>

#include "cluster/snapshots/snapshot_sender.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class Checkpointer {
 public:
  /// `sender` is null if no other peer has the shard.
  Checkpointer(ShardRunner& shard, SnapshotSender* sender) noexcept
      : shard_(shard), replica_(shard.replica), services_(shard.services), sender_(sender) {}

  /// At the start of a step: moves to a new read snapshot if any shard has written to the tables.
  void refresh_tables();
  /// Starts a checkpoint if one is due.
  void poll();
  SteadyTime next_deadline() const noexcept {
    // Once the time has passed, it waits for the lock.
    return retry_at_ && *retry_at_ > services_.context.now ? *retry_at_ : SteadyTime::never();
  }

  /// For closing: from now on any unsaved change is due.
  void save_all() noexcept { saves_all_ = true; }
  /// Whether a checkpoint is due and could not start in the last `poll`.
  bool is_waiting() const noexcept { return is_waiting_; }
  /// Starts no more checkpoints; the log keeps everything.
  void disable() noexcept { is_disabled_ = true; }

 private:
  void start_due();
  bool is_due();
  void start();
  void write();
  void written(const Result<void>& result);
  void postpone();
  void end_postponement();
  void take_pressure();

  ShardRunner& shard_;
  Replica& replica_;
  const ShardServices& services_;
  SnapshotSender* sender_;
  /// The last entry at which the delta was frozen, or was found to be empty.
  std::optional<LogIndex> frozen_at_;
  /// Set from a checkpoint that found no space until one succeeds: the time of the next attempt.
  std::optional<SteadyTime> retry_at_;
  /// `StorageMonitor::shortages` as it was last seen.
  std::uint64_t shortages_ = 0;
  bool saves_all_ = false;
  bool is_waiting_ = false;
  bool is_writing_ = false;
  bool is_disabled_ = false;
};

}  // namespace peerq::node
