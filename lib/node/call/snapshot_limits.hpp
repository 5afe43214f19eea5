#pragma once
// The limits that the snapshots of all shards of a leader share: one rate, and one rebuild at a time.

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <mutex>
#include <optional>

#include "peerq/base/ids.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/time.hpp"

namespace peerq::node {

/// One for the whole node. **Thread** any.
class SnapshotRate {
 public:
  /// Counts a chunk as sent, or returns when the next one may be.
  std::optional<SteadyTime> pace(SteadyTime now, std::size_t bytes) {
    const std::lock_guard lock(mutex_);
    if (now < next_chunk_at_) return next_chunk_at_;
    next_chunk_at_ = std::max(next_chunk_at_, now + (-pace_slack)) +
                     std::chrono::nanoseconds(bytes * 1'000'000'000 / limits::state_bytes_per_second);
    return std::nullopt;
  }

 private:
  /// This much of a late timer is made up for.
  static constexpr std::chrono::milliseconds pace_slack{10};

  std::mutex mutex_;
  SteadyTime next_chunk_at_;
};

/// One for the root, and one for each replica of a spread shard. **Thread** any.
class SnapshotLimits {
 public:
  /// Starts or extends a follower's turn to be rebuilt. False while another follower has its turn.
  bool take_rebuild_turn(SteadyTime now, PeerId follower) {
    const std::lock_guard lock(mutex_);
    if (rebuilding_ != follower && now < rebuilding_until_) return false;
    rebuilding_ = follower;
    rebuilding_until_ = now + rebuild_turn;
    return true;
  }

 private:
  /// A turn lasts this long after the follower's last request.
  static constexpr std::chrono::seconds rebuild_turn{5};

  std::mutex mutex_;
  PeerId rebuilding_;
  SteadyTime rebuilding_until_;
};

}  // namespace peerq::node
