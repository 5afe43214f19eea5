#pragma once
// The durable shards share one file of tables. This lock gives it to one shard at a time, in the order in
// which they asked. It never blocks: a shard that is refused is woken, and asks again.
//
// After a write, every shard first moves to a new read snapshot. An old one would keep the freed pages from
// being reused, and a new one cannot be opened during a write.

#include <atomic>
#include <cstdint>
#include <deque>
#include <mutex>
#include <utility>
#include <vector>

#include "peerq/base/ids.hpp"
#include "scheduler/lifecycle.hpp"

namespace peerq::node {

/// **Thread** any; a method that names a shard, that shard's strand.
class TableLock {
 public:
  /// The state of the one checkpoint that a node has at a time.
  enum class Checkpoint : std::uint8_t { none, writing };

  TableLock(Lifecycle& life, std::size_t shards) : life_(life), slots_(shards) {}

  /// Before the node starts: the shard has tables.
  void enroll(ShardId shard) noexcept { slots_[shard.value].has_tables = true; }

  /// A shard that is refused keeps its position for as long as it asks again in each of its steps.
  bool try_lock(ShardId shard);
  /// Takes or keeps a position, for a shard that is about to need the lock.
  void wait(ShardId shard);
  void unlock(bool has_written);

  /// Whether the shard must refresh its read snapshot, and then call `refreshed`.
  bool must_refresh(ShardId shard) const noexcept { return slots_[shard.value].is_stale.load(); }
  void refreshed(ShardId shard);
  /// At the end of each step of a shard.
  void end_step(ShardId shard) {
    Slot& slot = slots_[shard.value];
    if (slot.waits && !std::exchange(slot.has_asked, false)) leave(shard);
  }

  /// Only the holder of the lock begins a checkpoint, and only its shard changes the state afterwards.
  std::atomic<Checkpoint> checkpoint{Checkpoint::none};
  /// The number of shards whose last checkpoint found no space.
  std::atomic<unsigned> postponed{0};

 private:
  struct Slot {
    bool has_tables = false;
    std::atomic<bool> is_stale{false};
    /// Only the shard's strand uses these two.
    bool waits = false;
    bool has_asked = false;
  };

  void leave(ShardId shard);
  void wake_if_free();

  Lifecycle& life_;
  /// Guards `waiting_`, `is_locked_`, `stale_` and the changes of `Slot::is_stale`.
  std::mutex mutex_;
  std::vector<Slot> slots_;
  /// The shards with `Slot::waits`, each once, in the order in which they asked.
  std::deque<ShardId> waiting_;
  bool is_locked_ = false;
  /// The number of shards with `Slot::is_stale`. It is 0 while the lock is held.
  std::size_t stale_ = 0;
};

}  // namespace peerq::node
