#pragma once
// Tells whether a peer's disk is slow or nearly full. The evidence comes from all stores of the peer: how
// long their commits take, and which requests they refuse for lack of space
// (docs/contributing/replication.md, degraded disks).

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <mutex>

#include "peerq/base/time.hpp"

namespace peerq::node {

/// A disk is slow if its commits take this long for several seconds.
inline constexpr Milliseconds slow_write_min{100};

/// The speed and the free space of a disk. Commit durations are averaged over periods of at least a second. A
/// disk counts as slow only if three periods in a row were slow. A single long commit therefore cannot make
/// it look slow, because that commit affects at most two periods, even if it delays all stores at once.
struct DiskCondition {
  /// The lowest and the highest average commit duration of the last three periods.
  Milliseconds best_write{0};
  Milliseconds worst_write{0};
  /// True if `best_write` has reached `slow_write_min` in one of the last ten periods.
  bool is_slow = false;
  /// True if the disk is nearly full: it still accepts small requests, but has recently refused a larger one
  /// for lack of space. `DiskHealth::note_room` can keep the flag true until enough space is free again.
  bool is_low = false;
  /// The total number of requests that were refused for lack of space.
  std::uint64_t refusals = 0;
};

/// A peer's main store and all its replicas of spread shards share one instance. **Thread** any.
class DiskHealth {
 public:
  void note_commit(SteadyTime began, SteadyTime ended);
  /// Records that a request that needs `bytes` was refused. `is_full` means that the disk is full, so a
  /// request of any size would have been refused.
  void note_refusal(SteadyTime now, std::uint64_t bytes, bool is_full);
  /// Records that `bytes` of space are left for sends. Call this regularly while `DiskCondition::is_low` is
  /// true.
  void note_room(SteadyTime now, std::uint64_t bytes);

  DiskCondition condition(SteadyTime now) const;

  /// Records that the size of one store's files has changed from `before` to `now` bytes. The size counts as
  /// 0 before the store opens and after it closes.
  void note_size(std::uint64_t before, std::uint64_t now) noexcept {
    if (now != before) used_bytes_.fetch_add(now - before, std::memory_order_relaxed);
  }
  /// Returns the total size of the files of all stores.
  std::uint64_t used_bytes() const noexcept { return used_bytes_.load(std::memory_order_relaxed); }

 private:
  struct Speed {
    /// The total duration and the number of the commits in the current period.
    std::chrono::nanoseconds sum{0};
    std::int64_t commits = 0;
    SteadyTime period_end;
    /// The average commit durations of the last periods, the newest last.
    std::array<Milliseconds, 3> averages{};
    /// The number of further periods in which the disk counts as slow.
    unsigned slow_periods = 0;
  };

  std::atomic<std::uint64_t> used_bytes_{0};
  /// Guards the fields below.
  mutable std::mutex mutex_;
  Speed speed_;
  std::uint64_t refusals_ = 0;
  /// The size of the largest request that was refused since the disk became low, and the time of the latest
  /// refusal.
  std::uint64_t refused_bytes_ = 0;
  SteadyTime refused_at_;
  SteadyTime low_until_;
};

}  // namespace peerq::node
