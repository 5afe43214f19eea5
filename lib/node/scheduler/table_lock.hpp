#pragma once
// The durable shards of a store share one file of tables. This lock gives the file to one shard at a time, in
// the order in which the shards asked. The lock never blocks: a shard that is refused is woken later, and
// asks again.
//
// Each shard reads the file through a read snapshot. The pages that a write frees cannot be reused while an
// older snapshot is open. After a write, every shard must therefore open a new snapshot. The lock is not
// granted again until all shards have done so, because no snapshot can be opened during a write.

#include <atomic>
#include <cstdint>
#include <deque>
#include <mutex>
#include <utility>
#include <vector>

#include "node/scheduler/lifecycle.hpp"
#include "peerq/base/ids.hpp"

namespace peerq::node {

/// **Thread** any, but a method that takes a shard id must be called on that shard's strand.
class TableLock {
 public:
  /// Says whether a checkpoint is being written. A store writes at most one checkpoint at a time.
  enum class Checkpoint : std::uint8_t { none, writing };

  TableLock(Lifecycle& life, std::size_t shards) : life_(life), slots_(shards) {}

  /// Records that the shard has tables. Call this before the node starts.
  void enroll(ShardId shard) noexcept { slots_[shard.value].has_tables = true; }

  /// Returns whether the shard has got the lock. A shard that is refused keeps its position in the wait queue
  /// for as long as it asks again in each of its steps.
  bool try_lock(ShardId shard);
  /// Takes or keeps a position in the wait queue, for a shard that is about to need the lock.
  void wait(ShardId shard);
  void unlock(bool has_written);

  /// Whether the shard must refresh its read snapshot, and then call `refreshed`.
  bool must_refresh(ShardId shard) const noexcept { return slots_[shard.value].is_stale.load(); }
  void refreshed(ShardId shard);
  /// Removes the shard from the wait queue if it has not asked for the lock in this step. Call this at the
  /// end of each step of a shard.
  void end_step(ShardId shard) {
    Slot& slot = slots_[shard.value];
    if (slot.waits && !std::exchange(slot.has_asked, false)) leave(shard);
  }

  /// The state of the store's checkpoint. A shard must hold the lock to begin a checkpoint, and only that
  /// shard changes this state until the checkpoint has ended.
  std::atomic<Checkpoint> checkpoint{Checkpoint::none};
  /// The number of shards whose last checkpoint found no space.
  std::atomic<unsigned> postponed{0};

 private:
  struct Slot {
    bool has_tables = false;
    std::atomic<bool> is_stale{false};
    /// Only the shard's strand uses the next two fields.
    bool waits = false;
    bool has_asked = false;
  };

  void leave(ShardId shard);
  void wake_if_free();

  Lifecycle& life_;
  /// Guards `waiting_`, `is_locked_`, `stale_` and the changes of `Slot::is_stale`.
  std::mutex mutex_;
  std::vector<Slot> slots_;
  /// The wait queue: the shards whose `Slot::waits` is set, each once, in the order in which they asked.
  std::deque<ShardId> waiting_;
  bool is_locked_ = false;
  /// The number of shards whose `Slot::is_stale` is set. It is 0 while the lock is held.
  std::size_t stale_ = 0;
};

}  // namespace peerq::node
