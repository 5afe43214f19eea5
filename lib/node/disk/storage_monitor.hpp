#pragma once
// The disk and memory budgets that all shards share (S54).

#include <atomic>
#include <cstdint>
#include <mutex>

#include "node/disk/log_writer.hpp"
#include "node/disk/table_lock.hpp"
#include "node/gauge.hpp"
#include "node/node_parts.hpp"

namespace peerq::node {

/// **Thread** any.
class StorageMonitor {
 public:
  StorageMonitor(const NodeResources& resources, Lifecycle& life, LogWriter& writer,
                 const TableLock& tables) noexcept
      : resources_(resources), life_(life), writer_(writer), tables_(tables) {}

  /// Asks the store how much space is left.
  void refresh();
  /// A write found no space: sends are refused until `refresh` finds some.
  void note_full() { set_accepts_sends(false); }

  bool accepts_sends() const noexcept { return accepts_sends_.load(std::memory_order_relaxed); }
  /// Whether a commit or a checkpoint waits for space.
  bool is_retrying() const noexcept {
    return writer_.is_retrying() || tables_.checkpoint == TableLock::Checkpoint::waits_for_space;
  }
  /// Whether the disk is full, or a commit has taken several election timeouts.
  bool is_full_or_stalled(SteadyTime now) const;

  /// Checks that `bytes` of new data fit; 0 stands for a small command. **Errors** storage_full.
  Error check_room(std::size_t bytes);
  /// How often space has been short. A checkpoint may free some.
  std::uint64_t shortages() const noexcept { return shortages_.load(std::memory_order_relaxed); }

  /// The pending requests of the shards that write to the disk.
  GaugeSum unwritten_bytes;
  /// The entries of all shards that are in the log and not applied.
  GaugeSum unapplied_bytes;
  /// The pending, blocked and held requests of all shards.
  GaugeSum waiting_bytes;

 private:
  bool has_room(std::uint64_t bytes) const;
  void set_accepts_sends(bool accepts);

  const NodeResources& resources_;
  Lifecycle& life_;
  LogWriter& writer_;
  const TableLock& tables_;
  /// Keeps an older measurement from replacing a newer one.
  std::mutex measuring_;
  std::atomic<bool> accepts_sends_{true};
  /// The most bytes that fit at once, as of the last `refresh`.
  std::atomic<std::uint64_t> send_room_{0};
  std::atomic<std::uint64_t> shortages_{0};
};

}  // namespace peerq::node
