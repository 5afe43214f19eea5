#pragma once
// The disk and memory budgets that all shards share (S54).

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "node/context.hpp"
#include "node/disk/log_writer.hpp"
#include "shard/pending.hpp"

namespace peerq::node {

/// What is being written to the tables. The components that write there coordinate through it.
struct TableWrites {
  /// The shard whose checkpoint is being written or waits for space.
  std::optional<ShardId> checkpoint;
  /// Set while that checkpoint waits for space.
  SteadyTime retry_at = SteadyTime::never();
  /// A shard that takes no entries until its log is durable, because its checkpoint is due.
  std::optional<ShardId> awaits_log;
  /// Running tasks that store a snapshot or remove obsolete tables.
  int others = 0;

  bool waits_for_space() const noexcept { return retry_at != SteadyTime::never(); }
  bool writes_checkpoint() const noexcept { return checkpoint && !waits_for_space(); }
  /// Whether the tables can be streamed or replaced.
  bool idle() const noexcept { return !writes_checkpoint() && others == 0; }
  /// Drops a checkpoint that waits for space.
  void stop_waiting() noexcept {
    if (std::exchange(retry_at, SteadyTime::never()) != SteadyTime::never()) checkpoint.reset();
  }
};

/// **Thread** the strand.
class StorageMonitor {
 public:
  StorageMonitor(Context& context, LogWriter& writer) noexcept : context_(context), writer_(writer) {}

  /// Counts these requests as data on its way to the disk. They must outlive the monitor's use.
  void watch(const Pending& pending) { pending_.push_back(&pending); }

  /// Asks the store how much space is left.
  void refresh();
  /// A write found no space: sends are refused until `refresh` finds some.
  void note_full() { set_accepts_sends(false); }

  bool accepts_sends() const noexcept { return accepts_sends_; }
  /// Whether a commit or a checkpoint waits for space.
  bool is_retrying() const noexcept { return writer_.is_retrying() || tables.waits_for_space(); }
  /// Whether the disk is full, or a commit has taken several election timeouts.
  bool is_full_or_stalled() const;

  /// Checks that `bytes` of new data fit; 0 stands for a small command. **Errors** storage_full.
  Error check_room(std::size_t bytes);
  /// Whether space was short since the last call. A checkpoint may free some.
  bool take_pressure() noexcept { return std::exchange(is_pressed_, false); }

  TableWrites tables;
  /// The size of the entries of all shards that are in the log and not applied.
  std::size_t unapplied_bytes = 0;

 private:
  bool has_room(std::uint64_t bytes) const;
  void set_accepts_sends(bool accepts);

  Context& context_;
  LogWriter& writer_;
  std::vector<const Pending*> pending_;
  bool accepts_sends_ = true;
  /// The most bytes that fit at once, as of the last `refresh`.
  std::uint64_t send_room_ = 0;
  bool is_pressed_ = false;
};

}  // namespace peerq::node
