#pragma once
// Tells whether a peer's disk is slow or nearly full, from the commits and refusals of all its stores
// (docs/internals/replication.md, degraded disks).

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <mutex>

#include "peerq/base/time.hpp"

namespace peerq::node {

/// A disk is slow if its commits take this long for several seconds.
inline constexpr Milliseconds slow_write_min{100};

/// The commits are averaged over periods of at least a second. A single long commit, even of all stores at
/// once, falls into at most two periods, so the figures cover three.
struct DiskCondition {
  /// The lowest and the highest average of the last three periods.
  Milliseconds best_write{0};
  Milliseconds worst_write{0};
  /// `best_write` has reached `slow_write_min` in one of the last ten periods.
  bool is_slow = false;
  /// A request has recently not fit although the disk was not full, or such a request still would not fit.
  bool is_low = false;
  /// All requests that were refused for lack of space.
  std::uint64_t refusals = 0;
};

/// One for a peer's root and its replicas together. **Thread** any.
class DiskHealth {
 public:
  void note_commit(SteadyTime began, SteadyTime ended);
  /// A request that needs `bytes` was refused. `is_full` means that any other would have been too.
  void note_refusal(SteadyTime now, std::uint64_t bytes, bool is_full);
  /// Call it regularly while the disk `is_low`, with the space that is left for sends.
  void note_room(SteadyTime now, std::uint64_t bytes);

  DiskCondition condition(SteadyTime now) const;

  /// The size of one store's files has changed. It is 0 before the store opens and after it closes.
  void note_size(std::uint64_t before, std::uint64_t now) noexcept {
    if (now != before) used_bytes_.fetch_add(now - before, std::memory_order_relaxed);
  }
  /// The size of the files of all stores.
  std::uint64_t used_bytes() const noexcept { return used_bytes_.load(std::memory_order_relaxed); }

 private:
  struct Speed {
    /// The commits of the current period.
    std::chrono::nanoseconds sum{0};
    std::int64_t commits = 0;
    SteadyTime period_end;
    /// The averages of the last periods, the newest last.
    std::array<Milliseconds, 3> averages{};
    /// For how many more periods the disk counts as slow.
    unsigned slow_periods = 0;
  };

  std::atomic<std::uint64_t> used_bytes_{0};
  /// Guards the rest.
  mutable std::mutex mutex_;
  Speed speed_;
  std::uint64_t refusals_ = 0;
  /// The largest request that was refused since the disk became low, and when the last one was.
  std::uint64_t refused_bytes_ = 0;
  SteadyTime refused_at_;
  SteadyTime low_until_;
};

}  // namespace peerq::node
